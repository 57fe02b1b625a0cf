//! `highwater coordination` and `highwater zk`, end to end.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::support::{command, contains, ends, fed, scratch, utf8};

const HIGHWATER: &str = env!("CARGO_BIN_EXE_highwater");

/// A standalone server and its address.
pub(crate) struct Server {
    process: Child,
    pub(crate) address: String,
    _directory: TempDir,
}

impl Server {
    pub(crate) fn start() -> Self {
        Self::start_with(Command::new(HIGHWATER), "")
    }

    fn start_with(mut command: Command, settings: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("zoo.cfg");
        let text = format!("dataDir={}\nclientPort=0\n{settings}", directory.path().join("data").display());
        std::fs::write(&file, text).expect("zoo.cfg");
        let mut process = command
            .args(["coordination", "--until-end-of-input", "--log-level", "error"])
            .arg(&file)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the command runs");
        let mut line = String::new();
        let out = process.stdout.take().expect("its output");
        BufReader::new(out).read_line(&mut line).expect("a line once it serves");
        // `server 1 serves 127.0.0.1:2181 as standalone (started in 42 ms)`
        let words: Vec<&str> = line.split(' ').collect();
        assert!(
            words.len() > 5 && words[..3] == ["server", "1", "serves"] && words[5] == "standalone",
            "{line}"
        );
        Self { address: words[3].to_owned(), process, _directory: directory }
    }

    fn zk(&self, words: &[&str], lines: &str) -> Output {
        fed(command(&["zk", "--server", &self.address]).args(words), lines)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn outcome_of(output: &Output) -> (String, String, Option<i32>) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr), output.status.code())
}

#[test]
fn the_shell_does_what_zk_cli_does() {
    let server = Server::start();
    let (out, err, exit) = outcome_of(&server.zk(&["create", "/a", "hello there"], ""));
    assert_eq!((out.as_str(), err.as_str(), exit), ("Created /a\n", "", Some(0)));
    let lines = "create -s /a/n-\nset /a 'good bye'\nget /a\nls /a\nls -R /a\nstat /a\ndeleteall /a\nls /\nquit\nls /\n";
    let (out, err, exit) = outcome_of(&server.zk(&[], lines));
    assert!(
        out.starts_with("Created /a/n-0000000000\ngood bye\n[n-0000000000]\n/a\n/a/n-0000000000\ncZxid = 0x"),
        "{out}"
    );
    assert!(out.contains("\ndataVersion = 1\n") && out.ends_with("numChildren = 1\n[zookeeper]\n"), "{out}");
    assert_eq!((err.as_str(), exit), ("", Some(0)));
}

#[test]
fn too_many_connections_leave_the_server_able_to_roll_its_log() {
    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -n 128 && exec \"$@\"", "sh", HIGHWATER]);
    let server = Server::start_with(limited, "maxClientCnxns=0\nsnapCount=4\n");
    let mut shell = Command::new(HIGHWATER);
    shell.args(["zk", "--server", &server.address]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut shell = shell.spawn().expect("the shell starts");
    let mut input = shell.stdin.take().expect("its input");
    let mut output = BufReader::new(shell.stdout.take().expect("its output")).lines();
    let mut create = |number: u32| {
        writeln!(input, "create /n{number}").expect("the shell reads");
        assert_eq!(output.next().expect("a response").expect("text"), format!("Created /n{number}"));
    };
    create(0);
    let _idle: Vec<_> = (0..150).map(|_| TcpStream::connect(&server.address).expect("connected")).collect();
    (1..20).for_each(create);
    drop(input);
    assert!(shell.wait().expect("it ends").success());
}

#[test]
fn the_shell_takes_its_ephemeral_nodes_along() {
    let server = Server::start();
    let (out, err, exit) = outcome_of(&server.zk(&["create", "-e", "/here"], ""));
    assert_eq!((out.as_str(), err.as_str(), exit), ("Created /here\n", "", Some(0)));
    let (out, _, _) = outcome_of(&server.zk(&["ls", "/"], ""));
    assert_eq!(out, "[zookeeper]\n");
}

#[test]
fn what_fails_in_the_shell_is_reported_and_the_next_line_is_read() {
    let server = Server::start();
    let (out, err, exit) = outcome_of(&server.zk(&[], "get /none\nfly /away\nls 'x\nls /\n"));
    assert_eq!((out.as_str(), exit), ("[zookeeper]\n", Some(1)));
    contains(&err, &["/none: the node or its parent does not exist", "fly", "quote"]);
}

#[test]
fn help_and_usage_errors_need_no_server() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.set_nonblocking(true).expect("a listener");
    let address = listener.local_addr().expect("its address").to_string();
    let zk = |line: &str, lines| {
        outcome_of(&fed(command(&["zk", "--server", &address]).args(line.split_whitespace()), lines))
    };
    for (line, lines) in
        [("create --help", ""), ("create /a -h", ""), ("help create", ""), ("", "create --help\n")]
    {
        let (out, _, exit) = zk(line, lines);
        assert_eq!(exit, Some(0), "{line}");
        contains(&out, &["Usage: create", "Ephemeral"]);
    }
    for (line, said) in [
        ("fly", "fly"),
        ("create", "<PATH>"),
        ("create a", "Path must start with /"),
        ("create -c -e /a", "cannot be used with"),
        ("create /a x world:anyone:rx", "Unknown perm type: x"),
        ("set -b /a !", "Base64"),
        ("setquota -n 1 /a", "setquota is not supported: "),
        ("-client-configuration /no/file ls /", "/no/file: found "),
        ("-timeout soon ls /", "milliseconds"),
    ] {
        let (_, err, exit) = zk(line, "");
        assert_eq!(exit, Some(2), "{line}");
        contains(&err, &[said]);
    }
    assert_eq!(listener.accept().expect_err("no connection").kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
fn the_shell_escapes_names_and_leaves_data_raw() {
    let server = Server::start();
    let lines =
        "create /a\u{202e} x world:anyone:cdrwa,digest:\x1b[2J:x:r\nls /\ngetAcl /a\u{202e}\nget /\x1b[2J\n";
    let (out, err, _) = outcome_of(&server.zk(&[], lines));
    contains(&out, &[r"Created /a\u{202e}", r"[a\u{202e}, zookeeper]", r"'digest,'\u{1b}[2J:x"]);
    contains(&err, &[r"Node does not exist: /\u{1b}[2J"]);
    assert_eq!(server.zk(&[], "set -b / G1syStL/\nget /\n").stdout, b"\x1b[2J\xd2\xff\n");
}

#[test]
fn the_shell_works_below_a_root() {
    let server = Server::start();
    let lines =
        format!("create /r\nconnect {}/r\ncreate -s /\nls -R /\nconnect {0}\nls /r\n", server.address);
    let (out, err, _) = outcome_of(&server.zk(&[], &lines));
    assert_eq!(out, "Created /r\nCreated /0000000000\n/\n/0000000000\n[0000000000]\n", "{err}");
}

#[test]
fn the_shell_keeps_its_identity_and_watches_over_a_reconnect() {
    let server = Server::start_with(Command::new(HIGHWATER), "jute.maxbuffer=1024\n");
    // The server closes the connection on a request that is too large.
    let large = "x".repeat(2000);
    let lines = format!(
        "addauth digest ann:x\ncreate -e /a 1 auth::rw\nget -w /a\nset /a {large}\nset /a 2\nget /a\n"
    );
    let (out, err, _) = outcome_of(&server.zk(&[], &lines));
    contains(&err, &["ConnectionLoss"]);
    contains(&out, &["type:NodeDataChanged path:/a", "\n2\n"]);
}

#[test]
fn a_server_that_is_told_to_stops_in_good_order() {
    let mut server = Server::start();
    // Waiting for a process closes its input, which would make this one exit for a different reason.
    let _input = server.process.stdin.take();
    kill_process(Pid::from_child(&server.process), Signal::TERM).expect("a signal");
    assert_eq!(server.process.wait().expect("it ends").code(), Some(0));
}

#[test]
fn a_configuration_that_makes_no_sense_is_refused_with_all_that_is_wrong() {
    let output = fed(&mut command(&["coordination", "--override", "tickTime=soon", "/dev/null"]), "");
    let (_, err, exit) = outcome_of(&output);
    assert_eq!(exit, Some(2));
    contains(&err, &["tickTime: found \"soon\"", "dataDir: found nothing", "clientPort: found nothing"]);
}

#[test]
fn candidate_that_resigns_during_its_create_blocks_no_other() {
    let scenario = scratch("home").join("resignation.scenario");
    let text = "\
title: A candidate resigns before it hears of its offer
ensemble: n1

hold create-answer c1; hold create-answer c1
offer c1
deliver create-answer c1     # for the parent of all offers
expect held create-answer c1
resign c1
deliver create-answer c1
offer c2
expect c2 leads
";
    std::fs::write(&scenario, text).expect("a scenario");
    contains(&ends(0, &["replay", utf8(&scenario), "--target", "coordination-tcp"]), &["1 pass"]);
}
