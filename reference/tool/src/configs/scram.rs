//! The SCRAM credentials of users (KIP-554). A password is salted here, and never sent.

use std::io::Write;

use highwater_client::admin::Admin;
use highwater_security::sasl::{SaltedPassword, Scram};
use highwater_wire::ErrorCode;
use highwater_wire::messages::AlterUserScramCredentialsRequest;
use highwater_wire::messages::alter_user_scram_credentials::request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use highwater_wire::messages::incremental_alter_configs::request::AlterableConfig;

use super::{Named, USERS};
use crate::ToolError;
use crate::topics::check;

pub(super) fn is_credential(change: &AlterableConfig) -> bool {
    Scram::named(&change.name).is_some()
}

pub(super) async fn alter(
    entities: &[Named],
    changes: &[AlterableConfig],
    admin: &Admin,
) -> Result<(), ToolError> {
    let misused =
        || ToolError::Usage("change SCRAM credentials for one --user, and apart from other keys".to_owned());
    let [(USERS, Some(user))] = entities else { return Err(misused()) };
    // A request may change only one credential of a user.
    let mut requests = Vec::new();
    for change in changes {
        let scram = Scram::named(&change.name).ok_or_else(misused)?;
        let (name, mechanism, mut request) =
            (user.as_str().into(), scram.number(), AlterUserScramCredentialsRequest::default());
        match change.value.as_ref().map(|text| scram.parse_password(text)) {
            None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
            Some(Ok(SaltedPassword { name: None, salt, iterations, salted, .. })) => {
                request.upsertions.push(ScramCredentialUpsertion {
                    name,
                    mechanism,
                    iterations,
                    salt: salt.into(),
                    salted_password: salted,
                });
            }
            Some(Ok(_)) => {
                return Err(ToolError::Usage(format!("{}: give the name only with --user", change.name)));
            }
            Some(Err(why)) => return Err(ToolError::Usage(format!("{}: {why}", change.name))),
        }
        requests.push(request);
    }
    for request in requests {
        for result in admin.alter_user_scram_credentials(&request).await? {
            check(result.error_code, result.error_message.as_ref(), user)?;
        }
    }
    Ok(())
}

/// Prints nothing unless the entity is one user, or all.
pub(super) async fn describe(
    entities: &[Named],
    admin: &Admin,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let user = match entities {
        [(USERS, user)] if user.as_deref() != Some("") => user.as_deref(),
        _ => return Ok(()),
    };
    let results = admin.describe_user_scram_credentials(user).await?;
    for result in results.iter().filter(|result| result.error_code != ErrorCode::RESOURCE_NOT_FOUND.0) {
        check(result.error_code, result.error_message.as_ref(), &result.user)?;
        let name = |mechanism| Scram::numbered(mechanism).map_or("UNKNOWN", Scram::name);
        let all: Vec<_> = result
            .credential_infos
            .iter()
            .map(|it| format!("{}=iterations={}", name(it.mechanism), it.iterations))
            .collect();
        writeln!(
            out,
            "SCRAM credential configs for user-principal '{}' are {}",
            result.user,
            all.join(", ")
        )?;
    }
    Ok(())
}
