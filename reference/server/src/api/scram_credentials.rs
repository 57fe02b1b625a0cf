//! DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554).

use std::collections::BTreeMap;

use highwater_core::controller::{ControllerError, KeptRecord, ScramCredential};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_security::sasl::Scram;
use highwater_wire::messages::alter_user_scram_credentials::request::ScramCredentialUpsertion;
use highwater_wire::messages::alter_user_scram_credentials::response::AlterUserScramCredentialsResult;
use highwater_wire::messages::describe_user_scram_credentials::response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use highwater_wire::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};
use highwater_wire::{ErrorCode, Str};

use super::controller::{self, Checked};
use super::forwarded::Forwarded;
use super::{Call, Handled};
use crate::kept;
use crate::translate::{codes, rejection};

/// A user, a mechanism, and the new credential unless it is deleted.
type Change<'a> = (&'a Str, i8, Option<&'a ScramCredentialUpsertion>);

fn twice<T>() -> Checked<T> {
    Err(rejection(ErrorCode::DUPLICATE_RESOURCE, "the request names this user twice"))
}

fn missing() -> ControllerError {
    rejection(ErrorCode::RESOURCE_NOT_FOUND, "there is no such credential")
}

/// Answers DescribeUserScramCredentials from this node's metadata.
pub(super) async fn describe(
    call: Call<'_>,
    request: DescribeUserScramCredentialsRequest,
) -> Handled<DescribeUserScramCredentialsResponse> {
    let wanted = request.users.unwrap_or_default();
    if let refused @ Err(_) = controller::check_parts(wanted.len()) {
        let (error_code, error_message) = codes(refused);
        return Ok(DescribeUserScramCredentialsResponse { error_code, error_message, ..Default::default() });
    }
    let all = call.context.node.look(|node| {
        let mut all = BTreeMap::<Str, Vec<_>>::new();
        for (user, mechanism, credential) in node.kept().scram_credentials() {
            all.entry(user.into())
                .or_default()
                .push(CredentialInfo { mechanism, iterations: credential.iterations });
        }
        all
    });
    let (mut all, mut found) = (all.await?, BTreeMap::new());
    let users: Vec<Str> = if wanted.is_empty() {
        all.keys().cloned().collect()
    } else {
        wanted.into_iter().map(|user| user.name).collect()
    };
    for user in users {
        let infos = if found.contains_key(&user) { twice() } else { all.remove(&user).ok_or_else(missing) };
        found.insert(user, infos);
    }
    let results = found.into_iter().map(|(user, infos)| {
        let mut credential_infos = Vec::new();
        let (error_code, error_message) = codes(infos.map(|infos| credential_infos = infos));
        DescribeUserScramCredentialsResult { user, error_code, error_message, credential_infos }
    });
    Ok(DescribeUserScramCredentialsResponse { results: results.collect(), ..Default::default() })
}

/// As in Kafka, a refusal has one nameless result for each user.
pub(super) fn undescribed(
    request: &DescribeUserScramCredentialsRequest,
    error: ErrorCode,
) -> Vec<DescribeUserScramCredentialsResult> {
    let result = |_| DescribeUserScramCredentialsResult { error_code: error.0, ..Default::default() };
    request.users.iter().flatten().take(kept::RECORDS_MAX).map(result).collect()
}

fn changes(request: &AlterUserScramCredentialsRequest) -> impl Iterator<Item = Change<'_>> {
    let deletions = request.deletions.iter().map(|it| (&it.name, it.mechanism, None));
    deletions.chain(request.upsertions.iter().map(|it| (&it.name, it.mechanism, Some(it))))
}

fn credential(scram: Scram, new: &ScramCredentialUpsertion) -> ScramCredential {
    scram.credential(new.salted_password.expose(), &new.salt, new.iterations)
}

fn record(node: &Node<RealDisk>, (user, mechanism, new): Change<'_>) -> Checked<KeptRecord> {
    let unacceptable = |why| rejection(ErrorCode::UNACCEPTABLE_CREDENTIAL, why);
    if node.image().metadata_version().is_none_or(|version| version < ScramCredential::SINCE) {
        return Err(rejection(
            ErrorCode::UNSUPPORTED_VERSION,
            "SCRAM needs metadata.version 3.5-IV2 or later",
        ));
    }
    match (Scram::numbered(mechanism), new) {
        _ if user.is_empty() => Err(unacceptable("the user's name is empty")),
        (None, _) => Err(rejection(
            ErrorCode::UNSUPPORTED_SASL_MECHANISM,
            "the mechanisms are SCRAM-SHA-256 and SCRAM-SHA-512",
        )),
        (_, None) if node.kept().scram_credential(user, mechanism).is_none() => Err(missing()),
        (_, Some(new)) if !Scram::ITERATIONS.contains(&new.iterations) => {
            Err(unacceptable("iterations must be from 4096 to 16384"))
        }
        (Some(scram), _) => ScramCredential::record(user, mechanism, new.map(|new| credential(scram, new)))
            .ok_or_else(|| unacceptable("the user's name is too long")),
    }
}

/// The records for the users with exactly one valid change. A user's first error counts.
fn alterations(
    node: &Node<RealDisk>,
    request: &AlterUserScramCredentialsRequest,
) -> Checked<(Vec<KeptRecord>, AlterUserScramCredentialsResponse)> {
    controller::check_parts(changes(request).count())?;
    let mut decided = BTreeMap::<&Str, Checked<KeptRecord>>::new();
    for change in changes(request) {
        let outcome =
            decided.remove(change.0).map_or_else(|| record(node, change), |first| first.and(twice()));
        decided.insert(change.0, outcome);
    }
    let mut records = Vec::new();
    let response = response(
        decided
            .into_iter()
            .map(|(user, record)| (user, codes(record.map(|record| records.push(record)))))
            .collect(),
    );
    Ok((records, response))
}

fn response(outcomes: BTreeMap<&Str, (i16, Option<Str>)>) -> AlterUserScramCredentialsResponse {
    let results = outcomes.into_iter().map(|(user, (error_code, error_message))| {
        AlterUserScramCredentialsResult { user: user.clone(), error_code, error_message }
    });
    AlterUserScramCredentialsResponse { results: results.collect(), ..Default::default() }
}

impl Forwarded for AlterUserScramCredentialsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<AlterUserScramCredentialsResponse> {
        let request = self.clone();
        let changed = kept::change(call.context, move |node| alterations(node, &request)).await;
        Ok(changed.unwrap_or_else(|error| self.refused(&error)))
    }

    fn refused(&self, error: &ControllerError) -> AlterUserScramCredentialsResponse {
        let message = controller::message(error, changes(self).count());
        response(changes(self).map(|(user, ..)| (user, (error.code, message.clone()))).collect())
    }

    fn codes(response: &AlterUserScramCredentialsResponse) -> Vec<i16> {
        response.results.iter().map(|result| result.error_code).collect()
    }

    fn is_applied(&self, response: &AlterUserScramCredentialsResponse, node: &Node<RealDisk>) -> bool {
        let errors: BTreeMap<_, _> =
            response.results.iter().map(|result| (&result.user, result.error_code)).collect();
        changes(self).filter(|(user, ..)| errors.get(user) == Some(&0)).all(|(user, mechanism, new)| {
            node.kept().scram_credential(user, mechanism)
                == Scram::numbered(mechanism).zip(new).map(|(scram, new)| credential(scram, new))
        })
    }
}
