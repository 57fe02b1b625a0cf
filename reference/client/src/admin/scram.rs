//! SCRAM credentials (KIP-554).

use highwater_wire::messages::alter_user_scram_credentials::response::AlterUserScramCredentialsResult;
use highwater_wire::messages::describe_user_scram_credentials::request::UserName;
use highwater_wire::messages::describe_user_scram_credentials::response::DescribeUserScramCredentialsResult;
use highwater_wire::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};

use super::{Admin, sole};
use crate::error::{ClientError, check};

impl Admin {
    /// Lists the credentials of one user, or of all.
    ///
    /// # Errors
    /// If there is no response, or the request is refused.
    pub async fn describe_user_scram_credentials(
        &self,
        user: Option<&str>,
    ) -> Result<Vec<DescribeUserScramCredentialsResult>, ClientError> {
        let request = DescribeUserScramCredentialsRequest {
            users: user.map(|name| vec![UserName { name: name.into() }]),
        };
        let response = self.describe(&request, |response| Some(response.error_code)).await?;
        check(
            "DescribeUserScramCredentials",
            || "the cluster".to_owned(),
            response.error_code,
            response.error_message,
        )?;
        Ok(response.results)
    }

    /// Sets and deletes credentials. Each user's error is in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn alter_user_scram_credentials(
        &self,
        request: &AlterUserScramCredentialsRequest,
    ) -> Result<Vec<AlterUserScramCredentialsResult>, ClientError> {
        Ok(self.change(request, |response| sole(&response.results, |it| it.error_code)).await?.results)
    }
}
