//! SASL between servers, in ZooKeeper's `QuorumAuthPacket`: a magic number, a status and a token.

use std::io;
use std::time::Duration;

use highwater_jute::encode;
use highwater_security::Stream;
use highwater_security::zookeeper::{DigestClient, DigestServer, Login, Service, Users};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use crate::outbox::send;
use crate::security::denied;

/// Neither a notification nor a learner's packet begins with its first byte.
pub(super) const MAGIC: [u8; 8] = 0xa0db_cafe_cafe_1234_u64.wrapping_neg().to_be_bytes();

const IN_PROGRESS: i32 = 0;
const SUCCESS: i32 = 1;
const ERROR: i32 = -1;

const TOKEN_BYTES_MAX: usize = 16 << 10;

/// How long to wait for optional SASL. A peer without it may have nothing to say.
const OPTIONAL_WAIT: Duration = Duration::from_secs(1);

/// The side that has connected.
pub(super) async fn log_in(stream: &mut Stream, login: &Login) -> io::Result<()> {
    let challenge = ask(stream, Vec::new(), IN_PROGRESS).await?;
    let (client, response) = DigestClient::respond(Service::Quorum, login, &challenge).map_err(denied)?;
    client.finish(&ask(stream, response, SUCCESS).await?).map_err(denied)
}

async fn ask(stream: &mut Stream, token: Vec<u8>, expected: i32) -> io::Result<Vec<u8>> {
    send(stream, &packet(IN_PROGRESS, token)).await?;
    match read(stream).await? {
        (status, token) if status == expected => Ok(token),
        _ => Err(denied("SASL authentication failed: compare QuorumLearner here with QuorumServer there")),
    }
}

/// The side that has accepted. If a peer does without optional SASL, it returns the byte that showed it.
pub(super) async fn authenticate(
    stream: &mut Stream,
    users: &Users,
    is_required: bool,
) -> io::Result<Option<u8>> {
    let mut first = [0];
    let reading = stream.read(&mut first);
    let count =
        if is_required { reading.await? } else { timeout(OPTIONAL_WAIT, reading).await.unwrap_or(Ok(0))? };
    if first[0] != MAGIC[0] {
        if is_required {
            return Err(denied("it did not authenticate: it needs quorum.auth.learnerRequireSasl=true"));
        }
        return Ok((count > 0).then_some(first[0]));
    }
    let mut server = DigestServer::new(Service::Quorum, users.clone());
    let mut token = read(&mut first.as_slice().chain(&mut *stream)).await?.1;
    loop {
        match server.evaluate(&token) {
            Ok((challenge, None)) => send(stream, &packet(IN_PROGRESS, challenge)).await?,
            Ok((last, Some(_))) => return send(stream, &packet(SUCCESS, last)).await.map(|()| None),
            Err(cause) => {
                // The cause matters more than whether the peer is still there.
                let _ = send(stream, &packet(ERROR, Vec::new())).await;
                return Err(denied(format!("SASL authentication failed: {cause}")));
            }
        }
        token = read(stream).await?.1;
    }
}

fn packet(status: i32, token: Vec<u8>) -> Vec<u8> {
    [&MAGIC[..], &status.to_be_bytes(), &encode(&token)].concat()
}

async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(i32, Vec<u8>)> {
    if stream.read_u64().await?.to_be_bytes() != MAGIC {
        return Err(denied("it sent no SASL packet: check its quorum.auth.enableSasl"));
    }
    let status = stream.read_i32().await?;
    // A null token has the length -1.
    let length = usize::try_from(stream.read_i32().await?).unwrap_or(0);
    if length > TOKEN_BYTES_MAX {
        return Err(denied(format!("a SASL token of {length} bytes, expected at most {TOKEN_BYTES_MAX}")));
    }
    let mut token = vec![0; length];
    stream.read_exact(&mut token).await?;
    Ok((status, token))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_cut_or_changed_byte_of_a_packet_is_noticed() {
        let valid = packet(SUCCESS, b"token".into());
        for at in 0..valid.len() {
            assert!(read(&mut &valid[..at]).await.is_err());
            for byte in 0..=u8::MAX {
                let mut bytes = valid.clone();
                bytes[at] = byte;
                let found = read(&mut bytes.as_slice().chain(tokio::io::repeat(0))).await.unwrap_or_default();
                assert!(found.1.len() <= TOKEN_BYTES_MAX);
                assert_eq!(found == (SUCCESS, b"token".into()), bytes == valid);
            }
        }
    }
}
