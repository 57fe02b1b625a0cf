use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;

use highwater_model::catalogue;
use highwater_model::family::{Request, find};
use highwater_playground::Server;
use serde_json::Value;

const OWN: &str = "Host: localhost:1\r\nOrigin: http://localhost:1";

fn start(model: &str) -> SocketAddr {
    let server = Server::of(find(model).unwrap(), Request::default(), false).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || server.serve(&listener));
    address
}

/// Sends a request and closes that half of the connection. Returns the status and the body.
fn send(address: SocketAddr, line: &str, headers: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "{line} HTTP/1.1\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    (response[9..12].parse().unwrap(), response.split_once("\r\n\r\n").unwrap().1.to_owned())
}

#[test]
fn only_valid_requests_of_the_own_page_are_answered() {
    let address = start("kraft");
    for (line, headers, status) in [
        ("POST /engine", "Host: localhost:1", 403),
        ("POST /engine", "Host: localhost:1\r\nOrigin: http://localhost:2", 403),
        ("POST /engine", "Host: other.invalid\r\nOrigin: http://other.invalid", 403),
        ("POST /.runtocompletion", "Host: localhost:1\r\nOrigin: null", 403),
        ("GET /site.json", "Host: localhost:1\r\nSec-Fetch-Site: cross-site", 403),
        ("POST /engine", &format!("{OWN}\r\nContent-Length: 99999999999"), 413),
        ("nonsense", OWN, 400),
        ("GET /Cargo.toml", OWN, 404),
        ("GET /.states/x", OWN, 404),
        ("GET /", "Host: [::1]:1\r\nSec-Fetch-Site: cross-site", 200),
        ("POST /engine", OWN, 200),
    ] {
        assert_eq!(send(address, line, headers, "").0, status, "{line} {headers}");
    }
}

#[test]
fn closing_the_connection_ends_a_search() {
    // Left alone, this search of several million states holds.
    let query = r#"{"search": {"run": {"setup": {"model": "kraft", "bounds": {"records": 1}}}}}"#;
    let (_, answer) = send(start("kraft"), "POST /engine", OWN, query);
    assert!(answer.contains("incomplete"), "{answer}");
}

#[test]
fn explorer_labels_steps_in_words_and_shows_no_violation() {
    for entry in catalogue() {
        let address = start(entry.name());
        let get = |path: &str| -> Value {
            serde_json::from_str(&send(address, &format!("GET {path}"), "Host: localhost", "").1).unwrap()
        };
        assert_eq!(get("/.status")["model"], entry.name());
        let steps = get("/.states/0/0");
        assert!(steps.as_array().unwrap().iter().any(|step| step["svg"].is_string()));
        for step in steps.as_array().unwrap() {
            let label = step["action"].as_str().unwrap();
            assert!(label.starts_with(char::is_lowercase) && !label.contains("Message("), "{label}");
            assert!(!step["svg"].to_string().contains("violate"), "{label}");
        }
    }
}
