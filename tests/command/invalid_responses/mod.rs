//! Real servers whose responses a proxy damages.

mod kafka;
mod zookeeper;

use std::io::{self, Read, Write};
use std::net::TcpStream;

fn number(bytes: &[u8]) -> i32 {
    i32::from_be_bytes(bytes[..4].try_into().expect("four bytes"))
}

fn read_frame(from: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut frame = vec![0; number(&length) as usize];
    from.read_exact(&mut frame).map(|()| frame)
}

fn write_frame(to: &mut TcpStream, frame: &[u8]) -> io::Result<()> {
    to.write_all(&[&(frame.len() as i32).to_be_bytes(), frame].concat())
}
