//! Text stays text: a hostile string is put in every name that a client, a broker or a file can choose, and every
//! describing command must print it escaped.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

use crate::support::{command, contains, piped, text, utf8};
use crate::tools::{Node, Running};

/// Clears the screen in two ways, returns the cursor, reverses the text, and starts a line.
const HOSTILE: &str = "\x1b[2J\u{9b}2J\r\u{202e}\nforged";

/// What our broker would never send reaches the tools through a proxy, which swaps these two.
const PLAIN: &str = "PLAINPLAINPLAINPLAI";
const FOREIGN: &str = "\x1b[2K\u{9b}2K\r\u{202e}\nforged";

/// The text shows a hostile string, and nothing of it that a terminal obeys.
fn is_text(what: &str, text: &str) {
    let is_obeyed = |letter: char| (letter.is_control() && !"\n\t".contains(letter)) || letter == '\u{202e}';
    assert!(!text.contains(is_obeyed) && !text.contains("\nforged"), "{what:?} printed {text:?}");
    assert!(text.contains(r"\nforged"), "{what:?} shows no hostile string: {text}");
}

/// Copies frames until either side closes, and replaces a string in them with one of the same length.
fn relay(mut from: TcpStream, mut to: TcpStream, [old, new]: [&str; 2]) -> io::Result<()> {
    loop {
        let mut length = [0; 4];
        let read = from.read_exact(&mut length);
        read.or_else(|error| to.shutdown(std::net::Shutdown::Both).and(Err(error)))?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        from.read_exact(&mut frame)?;
        while let Some(at) = memchr::memmem::find(&frame, old.as_bytes()) {
            frame[at..at + old.len()].copy_from_slice(new.as_bytes());
        }
        to.write_all(&[&length[..], &frame].concat())?;
    }
}

/// A node whose directory and rack are hostile, behind the proxy.
fn node() -> Node {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, escaped) = (proxy.local_addr().unwrap(), r"\u001b[2J\u009b2J\r\u202e\nforged");
    let more = format!(
        "advertised.listeners=PLAINTEXT://{address}\nbroker.rack=r{escaped}\nlog.dirs=HOME/d{escaped}"
    );
    let mut node = Node::start(PLAIN, &more);
    let server = std::mem::replace(&mut node.server, address.to_string());
    thread::spawn(move || {
        for client in proxy.incoming() {
            let (client, server) = (client.unwrap(), TcpStream::connect(&server).unwrap());
            let (client_too, server_too) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || relay(client, server, [FOREIGN, PLAIN]));
            thread::spawn(move || relay(server_too, client_too, [PLAIN, FOREIGN]));
        }
    });
    node
}

#[test]
fn names_and_errors_from_outside_are_escaped() {
    let node = node();
    let data = node.home.join(format!("d{HOSTILE}"));
    let spelled = |line: &str| {
        line.replace("TOPIC", FOREIGN).replace("NAME", &format!("n{HOSTILE}")).replace("DATA", utf8(&data))
    };
    let online = |code, line: &str| is_text(line, &node.run(code, &spelled(line)));
    online(0, "topics --create --topic TOPIC");
    node.feed(
        0,
        &spelled("produce --topic TOPIC --property parse.headers=true"),
        "\x1b[2J\u{9b}:1\t\x1b[1mraw\n",
    );
    let member = "consume --topic TOPIC --from-beginning --group NAME --consumer-property client.id=NAME \
                  --consumer-property group.instance.id=NAME";
    let mut member = Running(piped(&mut node.tool(&spelled(member))));
    assert_eq!(member.line(), "\x1b[1mraw\n", "record data stays raw");
    for (code, line) in [
        (0, "topics --list"),
        (0, "topics --describe"),
        (1, "topics --create --topic TOPIC"),
        (1, "topics --create --topic NAME"),
        (1, "topics --create --topic t --config NAME=1"),
        (2, "topics --list --command-config NAME"),
        (2, "topics --list NAME"),
        (2, "topics --list --topic=(NAME"),
        (0, "configs --describe --entity-type topics"),
        (0, "configs --describe --broker 1 --all"),
        (0, "configs --alter --topic TOPIC --add-config retention.ms=900000000"),
        (0, "groups --list"),
        (0, "groups --list --state --type"),
        (0, "groups --describe --all-groups --verbose"),
        (0, "groups --describe --all-groups --members --verbose"),
        (0, "groups --describe --all-groups --state"),
        (1, "groups --describe --group xNAME"),
        (1, "groups --delete --all-groups"),
        (1, "groups --delete-offsets --group NAME --topic TOPIC"),
        (1, "groups --reset-offsets --group NAME --all-topics --to-latest"),
        (0, "groups --reset-offsets --group xNAME --topic TOPIC --to-latest --execute"),
        (0, "groups --validate-regex NAME"),
        (0, "elect --election-type preferred --topic TOPIC --partition 0"),
        (1, "elect --election-type preferred --topic NAME --partition 0"),
        (0, "quorum describe --status"),
        (1, "features upgrade --feature NAME=1"),
        (0, "consume --topic TOPIC --max-messages 0 --property NAME=1"),
        (1, "consume --topic TOPIC --from-beginning --value-deserializer IntegerDeserializer"),
    ] {
        online(code, line);
    }
    assert!(member.stop());

    // The CSV holds the name as it is, and is read back.
    let reset = "groups --reset-offsets --group xNAME --group other --export --dry-run";
    let exported = node.run(0, &spelled(&format!("{reset} --all-topics --to-current")));
    contains(&exported, &[&spelled("\"xNAME\",")]);
    node.run(0, "topics --create --topic t");
    let (file, exported) = (node.home.join("offsets.csv"), spelled("\"xNAME\",\"t\",0,0\n"));
    fs::write(&file, &exported).unwrap();
    assert_eq!(node.run(0, &spelled(&format!("{reset} --from-file {}", utf8(&file)))), exported);

    let offline = |line: &str| {
        let words: Vec<String> = line.split(' ').map(spelled).collect();
        text(&command(&[]).args(words).output().unwrap())
    };
    let log = "-0/00000000000000000000.log";
    for line in [
        &format!("storage info -c {}/server.properties", utf8(&node.home)),
        &format!("dump-log --deep-iteration --files DATA/{PLAIN}{log},DATA/none.index,DATA/other"),
        "metadata --directory DATA tree /",
        "metadata --directory DATA ls NAME",
        "metadata --snapshot NAME",
        "broker NAME",
        "coordination NAME",
        "replay NAME",
        "validate NAME",
        "check kraft --json=NAME/NAME",
    ] {
        is_text(line, &offline(line));
    }
    contains(
        &offline(&format!("dump-log --print-data-log --files DATA/{PLAIN}{log}")),
        &["payload: \x1b[1mraw\n"],
    );
    for (decoder, topic) in [("offsets", "__consumer_offsets"), ("cluster-metadata", "__cluster_metadata")] {
        let dump = offline(&format!("dump-log --{decoder}-decoder --files DATA/{topic}{log}"));
        is_text(decoder, &dump);
        let payloads = dump.lines().filter_map(|line| line.split_once(" payload: {"));
        let parse =
            |(_, rest)| serde_json::from_str::<serde_json::Value>(&format!("{{{rest}")).unwrap().to_string();
        let quoted = serde_json::Value::from(HOSTILE).to_string();
        contains(&payloads.map(parse).collect::<String>(), &[quoted.trim_matches('"')]);
    }
}
