//! Opens the shell's connections, with TLS and SASL under the Java client's settings.
//!
//! TLS needs a runtime and the session blocks, so a thread carries the bytes between the server and a socket pair.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader};
use highwater_jute::request::SaslRequest;
use highwater_jute::{OpCode, Record, encode};
use highwater_net::TcpStream;
use highwater_security::Stream;
use highwater_security::zookeeper::{
    DigestClient, Login, Service, TlsConnector, client_settings, client_tls,
};
use highwater_settings::{ConfigError, Findings};

/// A greater length is not a response.
const FRAME_MAX: u32 = 256 << 20;

/// The environment variables in which `zkCli.sh` takes system properties.
const VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "CLIENT_JVMFLAGS", "JVMFLAGS"];

pub(super) struct Connector {
    tls: Option<TlsConnector>,
    login: Option<Login>,
}

impl Connector {
    /// Reads the environment, the file of `-client-configuration`, and the files that they name.
    pub(super) fn new(configuration: Option<&Path>) -> Result<Self, String> {
        let lines = configuration.map(read_properties).transpose().map_err(|error| error.to_string())?;
        let settings = client_settings(&VARIABLES, lines.unwrap_or_default());
        Ok(Self { tls: client_tls(&settings)?, login: Login::of_client(&settings)? })
    }

    /// Connects to `HOST:PORT`, asks for the session, and authenticates. A refusal is `PermissionDenied`.
    pub(super) fn dial(
        &self,
        server: &str,
        hello: &ConnectRequest,
        timeout: Duration,
    ) -> io::Result<(UnixStream, ConnectResponse)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stream, granted) =
            runtime.block_on(async { tokio::time::timeout(timeout, self.open(server, hello)).await? })?;
        let (near, far) = UnixStream::pair()?;
        far.set_nonblocking(true)?;
        // However it ends, the session sees a closed connection.
        std::thread::spawn(move || runtime.block_on(carry(stream, far)));
        Ok((near, granted))
    }

    async fn open(&self, server: &str, hello: &ConnectRequest) -> io::Result<(Stream, ConnectResponse)> {
        let socket = TcpStream::connect(server).await?;
        socket.set_nodelay(true)?;
        let mut stream = match &self.tls {
            Some(tls) => {
                tls.connect(socket, server.rsplit_once(':').map_or(server, |(host, _)| host)).await?
            }
            None => socket.into(),
        };
        let response = stream.exchange(&encode(&encode(hello)), FRAME_MAX).await?;
        let granted = ConnectResponse::read(&mut &response[..]).map_err(io::Error::other)?;
        if let Some(login) = self.login.as_ref().filter(|_| granted.timeout > 0) {
            let challenge = exchange_tokens(&mut stream, Vec::new()).await?;
            let (client, token) =
                DigestClient::respond(Service::Client, login, &challenge).map_err(denied)?;
            client.finish(&exchange_tokens(&mut stream, token).await?).map_err(denied)?;
        }
        Ok((stream, granted))
    }
}

fn read_properties(path: &Path) -> Result<Vec<(String, String)>, ConfigError> {
    let (file, bytes) = highwater_settings::load(path)?;
    let mut findings = Findings::of(&file);
    let lines = findings.last_values(&bytes, &[], |key| key);
    findings.finish()?;
    Ok(lines.into_iter().map(|(key, (_, value))| (key, value)).collect())
}

async fn exchange_tokens(stream: &mut Stream, token: Vec<u8>) -> io::Result<Vec<u8>> {
    let request = [encode(&RequestHeader { xid: 0, op: OpCode::Sasl.number() }), encode(&token)].concat();
    let response = stream.exchange(&encode(&request), FRAME_MAX).await?;
    let mut rest = &response[..];
    if ReplyHeader::read(&mut rest).map_err(io::Error::other)?.err != 0 {
        return Err(denied("check the username and password in the JAAS file".to_owned()));
    }
    Ok(SaslRequest::read(&mut rest).map_err(io::Error::other)?.token.unwrap_or_default())
}

fn denied(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, format!("SASL authentication failed: {why}"))
}

/// Copies in both directions until one of them ends.
async fn carry(mut server: Stream, session: UnixStream) -> io::Result<u64> {
    let (mut requests, mut responses) = tokio::net::UnixStream::from_std(session)?.into_split();
    let (mut reader, mut writer) = server.split();
    tokio::select! {
        biased;
        end = tokio::io::copy(&mut reader, &mut responses) => end,
        end = tokio::io::copy(&mut requests, &mut writer) => end,
    }
}

pub(super) fn read_frame(stream: &mut UnixStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length > FRAME_MAX {
        return Err(io::Error::other(format!(
            "found a frame of {length} bytes, expected ZooKeeper's protocol"
        )));
    }
    let mut frame = vec![0; length as usize];
    stream.read_exact(&mut frame)?;
    Ok(frame)
}
