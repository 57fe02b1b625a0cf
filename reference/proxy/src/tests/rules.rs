use highwater_wire::ApiKey;

use crate::Rule;
use crate::message::Kind;
use crate::protocols::names;

#[test]
fn rule_is_displayed_as_it_is_parsed() {
    for line in [
        "drop Produce response to clients topic=orders* partition=2",
        "delay 1500ms all Fetch response from n1 to nodes records=yes topic!=__cluster_metadata",
        "delay 2s any",
        "error NOT_COORDINATOR next 3 OffsetCommit,Heartbeat request group=billing",
        "error NONODE getData response path=/a",
        "error 999 Produce response error=NONE",
        "hold NEWLEADER-ACK from n2",
        "hold PROPOSAL,INFORM zxid=0x100000002",
        "repeat all api120 request",
        "copy AlterPartition request",
        "repeat notification state=looking",
        "shift 4294967296 all Fetch response to n2",
        "watch sync request",
    ] {
        assert_eq!(line.parse::<Rule>().map(|rule| rule.to_string()), Ok(line.to_owned()));
    }
    let loose: Rule = " error 7 next produce  response from 1".parse().unwrap();
    assert_eq!(loose.to_string(), "error REQUEST_TIMED_OUT Produce response from n1");
}

#[test]
fn bad_rule_is_refused_with_what_was_expected() {
    for (line, why) in [
        ("", "found the end of the rule, expected an action"),
        ("drop Produse response", "did you mean Produce?"),
        ("drop Produce", "add `request` or `response`"),
        ("drop COMMIT request", "neither a request nor a response"),
        ("delay Produce request", "expected a delay"),
        ("hold next 0 any", "from 1"),
        ("hold Heartbeat request topic=t", "a field of this message: group, epoch, error, client-id"),
        ("hold Fetch request records=maybe", "yes or no"),
        ("hold any from me", "a node such as n1"),
        ("hold Produce request to clients", "swap"),
        ("repeat Produce response", "can be repeated"),
        ("copy COMMIT", "can be copied"),
        ("error NOT_LEADER Produce response", "did you mean NOT_LEADER_OR_FOLLOWER?"),
        ("shift 0 Fetch response", "a number of offsets"),
        ("shift 1 Fetch request", "can be shifted"),
        ("error NONE Produce response", "expected an error"),
        ("error 1 DescribeAcls response", "whose error code the proxy knows"),
    ] {
        let error = line.parse::<Rule>().expect_err(line).to_string();
        assert!(error.contains(why), "{line}: {error}");
    }
}

#[test]
fn apis_have_the_names_of_the_wire_crate() {
    for api in ApiKey::ALL {
        assert_eq!(names::name(Kind::Api(api.key())), api.name());
    }
}
