//! Client quotas (KIP-546).

use highwater_wire::messages::{
    AlterClientQuotasRequest, DescribeClientQuotasRequest, alter_client_quotas, describe_client_quotas,
};

use super::{Admin, sole};
use crate::error::{ClientError, check};

impl Admin {
    /// Lists the quotas that match a filter.
    ///
    /// # Errors
    /// If there is no response, or the request is refused.
    pub async fn describe_client_quotas(
        &self,
        filter: &DescribeClientQuotasRequest,
    ) -> Result<Vec<describe_client_quotas::response::EntryData>, ClientError> {
        let response = self.describe(filter, |response| Some(response.error_code)).await?;
        check(
            "DescribeClientQuotas",
            || "the cluster".to_owned(),
            response.error_code,
            response.error_message,
        )?;
        Ok(response.entries.unwrap_or_default())
    }

    /// Sets and removes quotas. Each entity's error is in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn alter_client_quotas(
        &self,
        entries: Vec<alter_client_quotas::request::EntryData>,
    ) -> Result<Vec<alter_client_quotas::response::EntryData>, ClientError> {
        let request = AlterClientQuotasRequest { entries, validate_only: false };
        Ok(self.change(&request, |response| sole(&response.entries, |it| it.error_code)).await?.entries)
    }
}
