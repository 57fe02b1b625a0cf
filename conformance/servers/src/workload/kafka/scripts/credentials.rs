//! Scripts about the requests for security, on a listener that has none (KIP-140, KIP-554).

use std::collections::BTreeMap;

use highwater_wire::acl::{AclOperation, AclPermissionType, ResourceType};
use highwater_wire::codec::Secret;
use highwater_wire::messages::alter_user_scram_credentials::request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use highwater_wire::messages::describe_user_scram_credentials::request::UserName;
use highwater_wire::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use highwater_wire::{ErrorCode, Str};

use super::acls::{Acl, creating_acls, deleting_acls};
use super::script::{Script, needs};
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

/// Kafka 4.3.1 loses the credentials that it applies together with the removal of a mechanism's last user. This user is never removed,
/// and is always applied first, since Java's hash code of the name is 0.
const FIRST_USER: &str = "f5a5a608";

/// A user, a mechanism, the iterations unless it is a deletion, and the user's result.
type Change = (&'static str, i8, Option<i32>, ErrorCode);

/// The iterations, by user and mechanism.
type Credentials = BTreeMap<(Str, i8), i32>;

/// A user with its error code, mechanisms and iterations.
type Described = (Str, i16, Vec<(i8, i32)>);

/// The requests of each stage.
const CHANGES: [(Stage, &[&[Change]]); 3] = {
    const OK: ErrorCode = ErrorCode::NONE;
    const TWICE: ErrorCode = ErrorCode::DUPLICATE_RESOURCE;
    const MISSING: ErrorCode = ErrorCode::RESOURCE_NOT_FOUND;
    const BAD: ErrorCode = ErrorCode::UNACCEPTABLE_CREDENTIAL;
    const UNKNOWN: ErrorCode = ErrorCode::UNSUPPORTED_SASL_MECHANISM;
    let first: &[&[Change]] = &[
        &[("a", SHA_256, Some(4096), OK), ("b", SHA_512, Some(16384), OK), ("c", SHA_256, Some(5000), OK)],
        &[("a", SHA_512, Some(4097), OK), ("b", SHA_512, Some(16385), BAD), ("c", SHA_256, Some(4095), BAD)],
        &[("", SHA_256, Some(4096), BAD), ("a", 0, None, UNKNOWN), ("b", 3, Some(4096), UNKNOWN)],
        &[("a", SHA_256, None, TWICE), ("a", SHA_512, Some(6000), TWICE), ("b", SHA_256, None, MISSING)],
        &[("b", SHA_256, Some(1), BAD), ("b", SHA_512, Some(6000), BAD), ("c", SHA_256, None, OK)],
    ];
    [
        (Stage::Healthy, first),
        (Stage::NodeLost, &[&[("a", SHA_256, None, OK), ("b", SHA_512, Some(7000), OK)]]),
        (
            Stage::Restarted,
            &[&[("a", SHA_256, None, MISSING), ("b", SHA_512, None, OK), ("c", SHA_256, Some(8000), OK)]],
        ),
    ]
};

fn user(s: &Script, suffix: &str) -> Str {
    if ["", FIRST_USER].contains(&suffix) {
        suffix.into()
    } else {
        format!("{}-{suffix}", s.name).as_str().into()
    }
}

/// Deletes a credential that nobody has.
pub(super) fn deleting_credential(s: &Script) -> AlterUserScramCredentialsRequest {
    let deletions = vec![ScramCredentialDeletion { name: user(s, "unknown"), mechanism: SHA_256 }];
    AlterUserScramCredentialsRequest { deletions, ..Default::default() }
}

async fn alter(s: &mut Script, changes: &[Change], known: &mut Credentials) -> Step {
    let (mut request, mut expected) = (AlterUserScramCredentialsRequest::default(), BTreeMap::new());
    for &(suffix, mechanism, iterations, code) in changes {
        let name = user(s, suffix);
        expected.insert(name.clone(), code);
        match (code, iterations) {
            (ErrorCode::NONE, Some(count)) => known.insert((name.clone(), mechanism), count),
            (ErrorCode::NONE, None) => known.remove(&(name.clone(), mechanism)),
            _ => None,
        };
        let Some(iterations) = iterations else {
            request.deletions.push(ScramCredentialDeletion { name, mechanism });
            continue;
        };
        // No password is known to have this hash.
        let salted_password = Secret::new(Vec::from_iter((0..64).map(|_| s.client.rng.u8(..))));
        let salt = vec![1; 16].into();
        request.upsertions.push(ScramCredentialUpsertion {
            name,
            mechanism,
            iterations,
            salt,
            salted_password,
        });
    }
    let results = s.ok("credentials", request).await?.results;
    let found = sorted(results.into_iter().map(|it| (it.user, it.error_code)));
    let expected = expected.into_iter().map(|(name, code)| (name, code.0)).collect();
    same(&format!("the results of {changes:?}"), found, expected)
}

/// Only the script's own users.
async fn describe(s: &mut Script, users: Option<&[&str]>) -> Step<Vec<Described>> {
    let users = users.map(|all| all.iter().map(|it| UserName { name: user(s, it) }).collect());
    let results = s.ok("credentials", DescribeUserScramCredentialsRequest { users }).await?.results;
    let own = results.into_iter().filter(|it| it.user.starts_with(&*s.name));
    Ok(sorted(own.map(|it| {
        (it.user, it.error_code, sorted(it.credential_infos.iter().map(|it| (it.mechanism, it.iterations))))
    })))
}

/// Waits until each running node describes these credentials, with and without a list of users.
async fn await_credentials(s: &mut Script, known: &Credentials, stage: Stage) -> Step {
    let named = ["a", "b", "c"].map(|suffix| {
        let name = user(s, suffix);
        let own =
            Vec::from_iter(known.iter().filter(|it| it.0.0 == name).map(|(key, count)| (key.1, *count)));
        let code = if own.is_empty() { ErrorCode::RESOURCE_NOT_FOUND } else { ErrorCode::NONE };
        (name, code.0, own)
    });
    let all = Vec::from_iter(named.iter().filter(|it| it.1 == 0).cloned());
    let twice = vec![(user(s, "a"), ErrorCode::DUPLICATE_RESOURCE.0, Vec::new()), named[1].clone()];
    let queries: [(Option<&[&str]>, _); 4] = [
        (Some(&["c", "a", "b"]), named.to_vec()),
        (None, all.clone()),
        (Some(&[]), all),
        (Some(&["a", "b", "a"]), twice),
    ];
    for node in s.running_nodes(stage) {
        for (users, expected) in &queries {
            eventually!(
                s,
                &format!("the credentials of {users:?}"),
                {
                    s.node = Some(node);
                    describe(s, *users).await?
                },
                expected.clone()
            );
        }
    }
    Ok(())
}

/// Each user's change succeeds or fails by itself. All nodes have the result, also one that was down.
pub(super) async fn scram_credentials(s: &mut Script) -> Step {
    let mut known = Credentials::new();
    for mechanism in [SHA_256, SHA_512] {
        alter(s, &[(FIRST_USER, mechanism, Some(4096), ErrorCode::NONE)], &mut known).await?;
    }
    for (stage, requests) in CHANGES {
        s.await_stage(stage).await?;
        await_credentials(s, &known, stage).await?;
        for changes in requests {
            alter(s, changes, &mut known).await?;
        }
        await_credentials(s, &known, stage).await?;
    }
    Ok(())
}

/// Without an authorizer, each entry of each version is refused.
pub(super) async fn disabled_acls(s: &mut Script) -> Step {
    const DISABLED: ErrorCode = ErrorCode::SECURITY_DISABLED;
    let acl = Acl::new(AclPermissionType::Allow, AclOperation::Read, ResourceType::Topic, &s.name);
    let (query, acls) = (acl.query(), vec![acl; 3]);
    let (code, _) = s.ask("no authorizer", query.clone(), DISABLED).await?;
    // That response alone may be the wrong one. No ACL has this name, so nothing is deleted.
    if !code.is_error() {
        let (code, _) = s.ask("no authorizer", deleting_acls(&acls[..1]), DISABLED).await?;
        needs(code == DISABLED, "brokers without an authorizer")?;
    }
    for version in 1..=3 {
        s.version = Some(version);
        same("the ACLs", s.gets("no authorizer", query.clone(), DISABLED).await?.resources, Vec::new())?;
        s.version = Some(version);
        let created = s.gets("no authorizer", creating_acls(&acls[..2]), DISABLED).await?.results;
        s.version = Some(version);
        let deleted = s.gets("no authorizer", deleting_acls(&acls), DISABLED).await?.filter_results;
        let codes = created.iter().map(|it| it.error_code).chain(deleted.iter().map(|it| it.error_code));
        same("the results of two creations and three deletions", codes.collect(), vec![DISABLED.0; 5])?;
    }
    Ok(())
}

/// A listener without SASL refuses each step of an exchange.
pub(super) async fn misplaced_sasl(s: &mut Script) -> Step {
    for version in 0..=2 {
        s.version = Some(version.min(1));
        let request = SaslHandshakeRequest { mechanism: "PLAIN".into() };
        let found = s.gets("a listener without SASL", request, ErrorCode::ILLEGAL_SASL_STATE).await?;
        same("the mechanisms", found.mechanisms, Vec::new())?;
        s.version = Some(version);
        s.gets("no exchange", SaslAuthenticateRequest::default(), ErrorCode::ILLEGAL_SASL_STATE).await?;
    }
    Ok(())
}
