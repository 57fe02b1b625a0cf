//! ACLs (KIP-140).

use highwater_wire::messages::create_acls::request::AclCreation;
use highwater_wire::messages::create_acls::response::AclCreationResult;
use highwater_wire::messages::delete_acls::request::DeleteAclsFilter;
use highwater_wire::messages::delete_acls::response::DeleteAclsFilterResult;
use highwater_wire::messages::describe_acls::response::DescribeAclsResource;
use highwater_wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::{Admin, sole};
use crate::error::{ClientError, check};

impl Admin {
    /// Lists the ACLs that match a filter.
    ///
    /// # Errors
    /// If there is no response, or the request is refused.
    pub async fn describe_acls(
        &self,
        filter: &DescribeAclsRequest,
    ) -> Result<Vec<DescribeAclsResource>, ClientError> {
        let response = self.describe(filter, |response| Some(response.error_code)).await?;
        check("DescribeAcls", || "the cluster".to_owned(), response.error_code, response.error_message)?;
        Ok(response.resources)
    }

    /// Adds ACLs. Their errors are in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn create_acls(
        &self,
        creations: Vec<AclCreation>,
    ) -> Result<Vec<AclCreationResult>, ClientError> {
        let request = CreateAclsRequest { creations };
        Ok(self.change(&request, |response| sole(&response.results, |it| it.error_code)).await?.results)
    }

    /// Removes the ACLs that match these filters. Their errors are in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn delete_acls(
        &self,
        filters: Vec<DeleteAclsFilter>,
    ) -> Result<Vec<DeleteAclsFilterResult>, ClientError> {
        let request = DeleteAclsRequest { filters };
        let response = self.change(&request, |response| sole(&response.filter_results, |it| it.error_code));
        Ok(response.await?.filter_results)
    }
}
