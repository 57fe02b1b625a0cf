//! Clients' identities, and which of them the server requires. The driver supplies TLS and the SASL mechanism.

use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use highwater_core::coordination::authenticate;
use highwater_jute::request::AuthRequest;
use highwater_jute::{ErrorCode, Id, encode};
use highwater_log::disk::Disk;

use super::clients::Waiting;
use super::{Replica, Role};
use crate::message::ClientId;

/// The maximum total size of a connection's identities. They are sent to the leader with each write.
const IDENTITY_BYTES_MAX: usize = 64 << 10;

/// A null buffer on the wire.
const NULL: &[u8] = &[0xff; 4];

/// What a server asks of its clients. The default asks nothing.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Authentication {
    /// Which of the schemes `sasl` and `x509` ACLs may name (`authProvider.N`).
    pub providers: Vec<&'static str>,
    /// Unless this is empty, a client needs an identity in one of these schemes (`enforce.auth.schemes`).
    pub enforced: Vec<&'static str>,
    /// Whether a client whose SASL exchange fails stays connected (`allowSaslFailedClients`).
    pub allows_sasl_failure: bool,
    /// The SASL users and certificate subjects that may do anything.
    pub super_users: Vec<Id>,
}

/// The server's side of one connection's SASL exchange.
pub trait SaslServer: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Answers a token. Once the client has proved its name, it also returns that name.
    ///
    /// # Errors
    /// The cause, which is logged and not sent.
    fn evaluate(&mut self, token: &[u8]) -> Result<(Vec<u8>, Option<String>), String>;
}

impl<D: Disk> Replica<D> {
    /// Sets what the server asks of its clients. Call it before the first one connects.
    pub fn set_authentication(&mut self, authentication: Authentication) {
        if let Role::Leading(leading) = &mut self.role {
            leading.proposer.set_providers(&authentication.providers);
        }
        self.authentication = authentication;
    }

    /// Gives a client that has just connected the subject of its verified certificate, and its SASL exchange.
    pub fn secure_client(
        &mut self,
        client: ClientId,
        subject: Option<String>,
        sasl: Option<Box<dyn SaslServer>>,
    ) {
        if let Some(known) = self.clients.get_mut(client) {
            known.sasl = sasl;
        }
        if let Some(subject) = subject {
            self.grant(client, "x509", subject);
        }
    }

    /// Whether a client has an identity that the server requires, or none is required.
    pub fn is_authenticated(&self, client: ClientId) -> bool {
        self.authentication.enforced.is_empty() || self.has_identity(client, &self.authentication.enforced)
    }

    fn has_identity(&self, client: ClientId, schemes: &[&str]) -> bool {
        let is_meant = |identity: &Id| schemes.contains(&&*identity.scheme);
        self.clients.get(client).is_some_and(|known| known.identities.iter().any(is_meant))
    }

    fn grant(&mut self, client: ClientId, scheme: &str, id: String) {
        let Some(known) = self.clients.get_mut(client) else { return };
        let identity = Id { scheme: scheme.into(), id };
        if self.authentication.super_users.contains(&identity) {
            known.identities.push(Id { scheme: "super".into(), id: String::new() });
        }
        known.identities.push(identity);
    }

    pub(super) fn take_auth(&mut self, client: ClientId, xid: i32, auth: &AuthRequest, body: &[u8]) {
        let is_null = auth.auth.is_empty() && body.ends_with(NULL);
        match self.add_identities(client, auth, is_null) {
            Ok(()) => self.answer_aside(client, xid, Vec::new()),
            Err(reason) => self.refuse_client(client, xid, ErrorCode::AuthFailed, &[], &reason),
        }
    }

    /// Gives a client the identities that it proves, or says why not.
    fn add_identities(&mut self, client: ClientId, auth: &AuthRequest, is_null: bool) -> Result<(), String> {
        // The certificate was checked when the client connected.
        if auth.scheme == "x509" && self.has_identity(client, &["x509"]) {
            return Ok(());
        }
        let identities = authenticate(&auth.scheme, &auth.auth, self.config.super_digest.as_deref())
            .filter(|identities| identities.is_empty() || !is_null)
            .ok_or_else(|| format!("found no identity of the scheme {:?}", auth.scheme))?;
        let Some(known) = self.clients.get_mut(client) else { return Ok(()) };
        known.identities.retain(|identity| !identities.contains(identity));
        known.identities.extend(identities);
        if known.identities.iter().map(|identity| identity.id.len()).sum::<usize>() > IDENTITY_BYTES_MAX {
            return Err(format!("its identities exceed {IDENTITY_BYTES_MAX} bytes"));
        }
        Ok(())
    }

    pub(super) fn take_sasl(&mut self, client: ClientId, xid: i32, token: &[u8]) {
        let Some(sasl) = self.clients.get_mut(client).and_then(|known| known.sasl.as_mut()) else {
            // A ZooKeeper without SASL answers with no token too. The client gains no identity.
            self.report_of(client, "tried SASL, but this server has no JAAS file with a Server section");
            return self.answer_aside(client, xid, NULL.to_vec());
        };
        match sasl.evaluate(token).map_err(|cause| format!("SASL authentication failed: {cause}")) {
            Ok((token, user)) => {
                if let Some(user) = user {
                    self.grant(client, "sasl", user);
                }
                self.answer_aside(client, xid, encode(&token));
            }
            Err(reason) if self.authentication.enforced.contains(&"sasl") => {
                self.refuse_client(client, xid, ErrorCode::SessionClosedRequireSaslAuth, NULL, &reason);
            }
            Err(reason) if self.authentication.allows_sasl_failure => {
                self.metrics.auth_failed += 1;
                self.report_of(client, format_args!("stays connected without an identity: {reason}"));
                self.answer_aside(client, xid, NULL.to_vec());
            }
            Err(reason) => self.refuse_client(client, xid, ErrorCode::AuthFailed, NULL, &reason),
        }
    }

    pub(super) fn refuse_unauthenticated(&mut self, client: ClientId, xid: i32) {
        let schemes = self.authentication.enforced.join(" or ");
        let reason = format!("it sent a request before it authenticated with {schemes}");
        self.refuse_client(client, xid, ErrorCode::SessionClosedRequireSaslAuth, &[], &reason);
    }

    fn answer_aside(&mut self, client: ClientId, xid: i32, body: Vec<u8>) {
        self.queue(client, Waiting::Aside { xid, zxid: 0, error: 0, body, is_last: false });
    }

    fn refuse_client(&mut self, client: ClientId, xid: i32, error: ErrorCode, body: &[u8], reason: &str) {
        self.metrics.auth_failed += 1;
        self.report_of(client, format_args!("was disconnected: {reason}"));
        if let Some(known) = self.clients.get_mut(client) {
            known.is_refused = true;
        }
        self.queue(
            client,
            Waiting::Aside { xid, zxid: 0, error: error.number(), body: body.to_vec(), is_last: true },
        );
    }
}
