//! Input files of the checker and the suite, as editors save them.

use std::fs;

use crate::support::{contains, ends, scratch, utf8};

fn as_saved(text: &str) -> [Vec<u8>; 4] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.into_bytes(),
        text.replace('\n', "\r").into_bytes(),
    ]
}

#[test]
fn encodings_and_line_ends_do_not_change_the_verdict() {
    let directory = scratch("saved");
    let (file, trace) = (directory.join("input"), directory.join("trace.json"));
    let scenario = "title: Café\nquorum: n1 n2 n3\n\ncampaign n1; settle\nappend n1 x\n";
    fs::write(&file, scenario).unwrap();
    ends(0, &["replay", utf8(&file), "--target", "reference", "--events", utf8(&trace)]);
    for (words, text, verdict) in [
        ("replay --target model", scenario, "1 pass"),
        ("validate", &fs::read_to_string(trace).unwrap(), "admitted"),
        (
            "conformance --target model --flaw A01 KH-01 --expected-failures",
            "# known\nKH-01 old epoch\n",
            "xfail",
        ),
    ] {
        for bytes in as_saved(text) {
            fs::write(&file, bytes).unwrap();
            contains(&ends(0, &words.split(' ').chain([utf8(&file)]).collect::<Vec<_>>()), &[verdict]);
        }
    }
}

#[test]
fn files_past_their_limit_are_refused() {
    let file = scratch("large").join("input");
    fs::File::create(&file).unwrap().set_len(1 << 30).unwrap();
    for words in [
        "replay --target model",
        "validate",
        "simulate --replay",
        "check kraft --from",
        "check kraft --process 0 --hosts",
        "conformance --target model --expected-failures",
        "conformance --html - --with",
    ] {
        contains(
            &ends(2, &words.split(' ').chain([utf8(&file)]).collect::<Vec<_>>()),
            &[utf8(&file), "limit"],
        );
    }
}
