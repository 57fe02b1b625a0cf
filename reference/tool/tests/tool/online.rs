//! The tools against a running broker, with options and files as users of Kafka's tools write them.

use std::io::{self, BufRead, BufReader, Write};
use std::{fs, thread};

use crate::broker::{Broker, tool};

/// Encodes text as Windows PowerShell does when it redirects to a file.
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn options_and_files_are_read_as_kafkas_tools_read_them() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start(home.path());
    for (name, text) in [
        ("client", "security.protocol: plaintext\nacks = ALL \nssl.truststore.type=JKS\n"),
        ("format", "print.key TRUE\nkey.separator=\\t\\\n  → \n"),
        ("offsets", "t;0;1\n"),
        ("beyond", "t,0,99"),
        ("total", "t,0,1\nTotal,0,1"),
        ("topic", "retention.ms = 86400000 \n"),
        ("elect", r#"{"partitions": [{"topic": "t", "partition": 0}]}"#),
    ] {
        fs::write(home.path().join(name), utf16(text)).unwrap();
    }
    broker.run("topics --create --topic t --partition 1 --command-config HOME/client");
    let produce = "produce --topic t --property parse.key=True --producer.config HOME/client";
    let (_, warnings) = broker.feed(produce, "\u{feff}a\t1\r\nb\t2\r".as_bytes());
    assert_eq!(warnings, "warning: ssl.truststore.type has no effect: security.protocol is PLAINTEXT\n");
    let consume =
        "consume --topic t --from-begin --max-messages 2 --timeout-ms -1 --formatter-config HOME/format";
    assert_eq!(broker.run(consume), "a\t→ 1\nb\t→ 2\n");
    assert_eq!(
        broker.run("groups --reset-offsets --group g --from-file HOME/offsets --execute --export"),
        "\"t\",0,1\n"
    );
    assert_eq!(broker.run("consume --topic t --group g --max-messages 1"), "2\n");
    assert_eq!(
        broker.run("groups --reset-offsets --group h --from-file HOME/beyond --export"),
        "\"t\",0,2\n"
    );
    broker.run("configs --alter --topic t --add-config-file HOME/topic");
    assert!(broker.run("elect --election-type preferred --path-to-json-file HOME/elect").contains("t-0"));
    for line in ["topics --create --topic small --config", "configs --alter --topic t --add-config"] {
        let (_, warning) = broker.feed(&format!("{line} segment.bytes=1000"), io::empty());
        assert!(warning.starts_with("warning: Kafka refuses segment.bytes=1000"), "{warning}");
    }

    for (line, expected) in [
        ("groups --reset-offsets --group h --from-file HOME/total", "topic Total"),
        ("topics --list --command-config /dev/zero", "limit of 1 MiB"),
        ("groups --reset-offsets --group g --from-file /dev/zero", "limit of 64 MiB"),
        ("groups --reset-offsets --group h --topic t:9 --to-latest", "has no partition 9"),
        ("consume --topic t --consumer-property security.protocol=SASL_PLAINTEXT", "Kerberos"),
        ("consume --topic t --consumer-property group.protocol=share", "expected classic or consumer"),
        ("consume --topic t --consumer-property group.remote.assignor=range", "with group.protocol=classic"),
        ("produce --topic t --property parse.key=yes", "expected true or false"),
    ] {
        let refusal = broker.refusal(line);
        assert!(refusal.contains(expected), "{line}: {refusal}");
    }
    let secure = broker.line("topics --list").replace("PLAINTEXT", "SSL");
    assert!(tool(&secure, io::empty(), &mut io::sink()).unwrap_err().to_string().contains("TLS and SASL"));
    broker.stop();
}

#[test]
fn record_that_cannot_be_decoded_is_not_committed() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start(home.path());
    broker.feed("produce --topic t", &b"odd\n\0\0\x01\0\n"[..]);
    let consume = "consume --topic t --group g --from-beginning --max-messages 2 --timeout-ms 60000 \
                   --value-deserializer org.apache.kafka.common.serialization.IntegerDeserializer";
    assert!(broker.refusal(consume).starts_with("offset 0 of t-0: the deserializer cannot decode 3 bytes"));
    assert_eq!(broker.run(&format!("{consume} --skip-message-on-error")), "256\n");
}

#[test]
fn consumer_of_a_missing_topic_ends_at_its_timeout() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start(home.path());
    let (_, err) = broker.feed("consume --topic missing --timeout-ms 200", io::empty());
    assert_eq!(
        err,
        "warning: topic missing does not exist; waiting for it\nProcessed a total of 0 messages\n"
    );
}

#[test]
fn consumers_find_a_topic_that_is_created_later() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start(home.path());
    let alone = broker.line("consume --topic t --max-messages 1 --timeout-ms 60000");
    let member =
        format!("{alone} --group g --from-beginning --consumer-property allow.auto.create.topics=false");
    let (warnings, mut err) = io::pipe().unwrap();
    let alone = thread::spawn(move || tool(&alone, io::empty(), &mut err));
    let member = thread::spawn(move || tool(&member, io::empty(), &mut io::sink()));
    BufReader::new(&warnings).read_line(&mut String::new()).unwrap();
    while !member.is_finished() && broker.run("groups --list --state Stable").lines().count() < 2 {
        thread::sleep(std::time::Duration::from_millis(20));
    }
    broker.feed("produce --topic t", &b"first\n"[..]);
    for consumer in [alone, member] {
        assert_eq!(consumer.join().unwrap().unwrap().0, "first\n");
    }
}

#[test]
fn producer_sends_a_line_while_its_input_stays_open() {
    let home = tempfile::tempdir().unwrap();
    let broker = Broker::start(home.path());
    let (input, mut keyboard) = io::pipe().unwrap();
    let line = broker.line("produce --topic t");
    let producer = thread::spawn(move || tool(&line, BufReader::new(input), &mut io::sink()));
    keyboard.write_all(b"typed\n").unwrap();
    assert_eq!(
        broker.run("consume --topic t --from-beginning --max-messages 1 --timeout-ms 60000"),
        "typed\n"
    );
    drop(keyboard);
    producer.join().unwrap().unwrap();
}
