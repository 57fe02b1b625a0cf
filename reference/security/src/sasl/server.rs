//! A listener's mechanisms.

use std::fmt;
use std::time::Duration;

use highwater_core::controller::ScramCredential;
use subtle::ConstantTimeEq;

use super::oauth::Validator;
use super::scram::ClientFirst;
use super::{
    MALFORMED, MESSAGE_BYTES_MAX, Mechanism, OTHER_IDENTITY, Scram, jaas, random_text, wrong_password,
};
use crate::Settings;

/// The enabled mechanisms, and the limits of an exchange.
#[derive(Debug)]
#[non_exhaustive]
pub struct SaslServer {
    enabled: Vec<Enabled>,
    /// `sasl.server.max.receive.size`.
    pub message_bytes_max: usize,
    /// `connection.failed.authentication.delay.ms`.
    pub failure_delay: Duration,
}

struct Enabled {
    mechanism: Mechanism,
    check: Check,
    /// `connections.max.reauth.ms`.
    lifetime: Option<Duration>,
}

impl fmt::Debug for Enabled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.mechanism.name())
    }
}

enum Check {
    /// Passwords by user.
    Plain(Settings),
    /// With the secret behind the salts of unknown users.
    Scram(Scram, String),
    OAuthBearer(Box<Validator>),
}

impl SaslServer {
    pub(crate) fn new(settings: &Settings) -> Result<Self, String> {
        let mut enabled = Vec::new();
        for name in settings.list("sasl.enabled.mechanisms", "GSSAPI") {
            let mechanism =
                Mechanism::named(name).map_err(|why| format!("sasl.enabled.mechanisms: {why}"))?;
            enabled.push(Enabled::new(mechanism, settings).map_err(|why| format!("{name}: {why}"))?);
        }
        let size = settings.number("sasl.server.max.receive.size", MESSAGE_BYTES_MAX.into())?;
        let failure_delay =
            Duration::from_millis(settings.number("connection.failed.authentication.delay.ms", 100)?);
        Ok(Self { enabled, message_bytes_max: usize::try_from(size).unwrap_or(usize::MAX), failure_delay })
    }

    /// The names of the mechanisms.
    pub fn mechanisms(&self) -> impl Iterator<Item = &'static str> {
        self.enabled.iter().map(|enabled| enabled.mechanism.name())
    }

    /// Begins an exchange, if the mechanism is enabled.
    pub fn begin(&self, mechanism: &str) -> Option<Exchange<'_>> {
        let enabled = self.enabled.iter().find(|enabled| enabled.mechanism.name() == mechanism)?;
        Some(Exchange { enabled, challenged: None })
    }
}

impl Enabled {
    fn new(mechanism: Mechanism, settings: &Settings) -> Result<Self, String> {
        let settings = settings.of_mechanism(mechanism.name())?;
        let options = jaas::options(&settings)?;
        let check = match mechanism {
            Mechanism::Plain if options.under("user_").next().is_none() => {
                return Err(format!(
                    "found no user. Give each a user_NAME=\"PASSWORD\" in listener.name.LISTENER.plain.{}; JAAS files are not read",
                    jaas::KEY
                ));
            }
            Mechanism::Plain => Check::Plain(options.under("user_").collect()),
            Mechanism::Scram(scram) => Check::Scram(scram, random_text()?),
            Mechanism::OAuthBearer => Check::OAuthBearer(Box::new(Validator::new(&settings, &options)?)),
        };
        let lifetime = Duration::from_millis(settings.number("connections.max.reauth.ms", 0)?);
        Ok(Self { mechanism, check, lifetime: (!lifetime.is_zero()).then_some(lifetime) })
    }
}

/// One attempt to authenticate.
#[derive(Debug)]
#[non_exhaustive]
pub struct Exchange<'a> {
    enabled: &'a Enabled,
    /// SCRAM's credential and first two messages.
    challenged: Option<(ScramCredential, String, String)>,
}

/// The end of a successful exchange.
#[derive(Debug)]
#[non_exhaustive]
pub struct Authenticated {
    /// The user's name.
    pub user: String,
    /// How long the session lasts, if it ends (KIP-368).
    pub lifetime: Option<Duration>,
}

impl Exchange<'_> {
    /// The mechanism's name.
    pub fn mechanism(&self) -> &'static str {
        self.enabled.mechanism.name()
    }

    /// The user whose stored credential [`Self::step`] needs for this message.
    pub fn wanted(&self, message: &[u8]) -> Option<(String, Scram)> {
        let (Check::Scram(scram, _), None) = (&self.enabled.check, &self.challenged) else { return None };
        Some((ClientFirst::parse(str::from_utf8(message).ok()?).ok()?.user, *scram))
    }

    /// Takes a client's message. Returns the response, and the outcome if that was the last one.
    ///
    /// # Errors
    /// The cause, for the log only. The client gets [`Self::refusal`].
    pub async fn step(
        &mut self,
        message: &[u8],
        stored: Option<ScramCredential>,
    ) -> Result<(String, Option<Authenticated>), String> {
        let message = str::from_utf8(message).map_err(|_| MALFORMED)?;
        let mut lifetime = self.enabled.lifetime;
        let (user, response) = match (&self.enabled.check, self.challenged.take()) {
            (Check::Plain(users), _) => (plain(users, message)?, String::new()),
            (Check::Scram(scram, secret), None) => {
                let first = ClientFirst::parse(message)?;
                let credential = stored.unwrap_or(scram.decoy(secret, &first.user));
                let challenge = first.challenge(&credential)?;
                self.challenged = Some((credential, message.to_owned(), challenge.clone()));
                return Ok((challenge, None));
            }
            (Check::Scram(scram, _), Some((credential, first, challenge))) => {
                scram.verify(&credential, &first, &challenge, message)?
            }
            (Check::OAuthBearer(validator), _) => {
                let (user, left) = validator.check(message).await?;
                lifetime = Some(lifetime.map_or(left, |most| most.min(left)));
                (user, String::new())
            }
        };
        Ok((response, Some(Authenticated { user, lifetime })))
    }

    /// What a refused client is told, whatever the cause.
    pub fn refusal(&self) -> String {
        match self.enabled.mechanism {
            Mechanism::OAuthBearer => r#"{"status":"invalid_token"}"#.to_owned(),
            _ => "Authentication failed: Invalid username or password".to_owned(),
        }
    }
}

fn plain(users: &Settings, message: &str) -> Result<String, String> {
    let [identity, user, password] = message.splitn(4, '\0').collect::<Vec<_>>()[..] else {
        return Err(MALFORMED.to_owned());
    };
    let expected = users.get(user).filter(|_| !user.is_empty());
    // Digests have one length, so the time does not show the password's.
    let [one, other] =
        [password, expected.unwrap_or_default()].map(|text| Scram::Sha256.hash(text.as_bytes()));
    if !bool::from(one.ct_eq(&other)) || expected.is_none() {
        return Err(wrong_password(user, expected.is_some()));
    }
    if !identity.is_empty() && identity != user {
        return Err(OTHER_IDENTITY.to_owned());
    }
    Ok(user.to_owned())
}
