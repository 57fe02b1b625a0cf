//! Access control, by the rules of Kafka's `StandardAuthorizer` (KIP-11, KIP-290, KIP-430, KIP-801).
//!
//! Each request gets an [`Access`], which joins its principal and address with the current ACLs and with its API's
//! row in [`mod@required`]. A handler names the resources, and the row supplies the operation.
//!
//! # Invariants
//! - A request without a row is denied.
//! - Until this node has caught up with the metadata once, it serves only super users.
//! - A name is checked before it is looked up, so a denial does not show whether the resource exists.
//! - A topic id is checked by its name. One without a name never reaches the node.
//! - Without an authorizer, a check is one branch.

mod acl;
mod index;
mod required;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use highwater_core::Offset;
use highwater_core::controller::{ConfigKey, Controller, ControllerError};
use highwater_core::group::TopicFilter;
use highwater_log::disk::RealDisk;
use highwater_net::LogLimit;
use highwater_node::Node;
use highwater_wire::acl::{AclOperation, CLUSTER_NAME, ResourceType};
use highwater_wire::header::ApiHeader;
use highwater_wire::{ApiKey, ErrorCode};

pub(crate) use acl::{Acl, AclFilter};
use index::Index;
use required::{Required, required};

use crate::api::{Client, Context, Handled, ListenerKind, ResponseAction, starting};
use crate::kept::Cached;
use crate::principal::Principal;
use crate::translate::rejection;

/// The message of every denial. Only the log says what is missing.
pub(crate) const DENIED: &str = "the ACLs do not allow this";

/// What a server keeps between requests.
#[derive(Debug, Default)]
pub(crate) struct Authorizer {
    index: Cached<Index>,
    is_loaded: AtomicBool,
    log: Arc<LogLimit>,
}

/// What one request may do.
#[derive(Debug, Clone)]
pub(crate) struct Access(Option<Arc<Restricted>>);

#[derive(Debug, Clone)]
struct Restricted {
    principal: Principal,
    host: IpAddr,
    api: ApiKey,
    required: Required,
    index: Arc<Index>,
    /// The metadata offset of `index`.
    version: Offset,
    allow_if_no_acl: bool,
    log: Arc<LogLimit>,
}

impl Authorizer {
    /// Notes whether this controller has caught up: it is active, or a leader has told it that all its log is committed.
    pub(crate) fn observe(&self, node: &Node<RealDisk>) {
        let (quorum, applied) = (node.quorum(), node.metadata_applied());
        // A snapshot is applied at start-up, however old it is.
        let is_level = applied >= quorum.log().end() && applied > quorum.snapshot().map_or(0, |it| it.end);
        if is_level || node.controller().is_some_and(Controller::is_active) {
            self.is_loaded.store(true, Ordering::Release);
        }
    }

    /// Waits for a broker to catch up. A controller cannot wait, since it may need the peer in order to catch up.
    async fn check_loaded(
        &self,
        context: &Arc<Context>,
        client: &Client,
        principal: &Principal,
        api: ApiKey,
    ) -> Handled<()> {
        if self.is_loaded.load(Ordering::Acquire) {
            return Ok(());
        }
        if client.kind != ListenerKind::Controller {
            starting::wait(context, api).await?;
            self.is_loaded.store(true, Ordering::Release);
        }
        let looked = context.clone();
        context.node.look(move |node| looked.state.authorizer.observe(node)).await?;
        if !self.is_loaded.load(Ordering::Acquire) {
            return Err(ResponseAction::Close(format!(
                "this controller has not loaded the ACLs yet, and {principal:.200} is not in super.users, as all controllers must be"
            )));
        }
        Ok(())
    }
}

/// A denial, for the responses that have a message.
pub(crate) fn denial(error: ErrorCode) -> ControllerError {
    rejection(error, DENIED)
}

impl Access {
    /// That of a super user, and of everyone if there is no authorizer.
    pub(crate) const FULL: Self = Self(None);

    /// A request's access, or the reason to close its connection.
    pub(crate) async fn of(
        context: &Arc<Context>,
        client: &Client,
        principal: &Principal,
        header: &ApiHeader,
    ) -> Handled<Self> {
        let (api, authorizer) = (header.api, &context.state.authorizer);
        let Some(config) = &context.config.authorizer else { return Ok(Self::FULL) };
        let Some(required) = required(api, header.version, client.kind) else {
            return Err(ResponseAction::Close(format!("the authorizer has no rule for {}", api.name())));
        };
        if api == ApiKey::ApiVersions || config.super_users.contains(principal.as_str()) {
            return Ok(Self::FULL);
        }
        authorizer.check_loaded(context, client, principal, api).await?;
        let (version, index) = authorizer.index.get(&context.node).await?;
        Ok(Self(Some(Arc::new(Restricted {
            principal: principal.clone(),
            host: client.address.ip().to_canonical(),
            api,
            required,
            index,
            version,
            allow_if_no_acl: config.allow_everyone_if_no_acl_found,
            log: authorizer.log.clone(),
        }))))
    }

    /// The same client's access when it causes a request of another API.
    pub(crate) fn for_api(&self, api: ApiKey) -> Self {
        Self(self.0.as_deref().map(|own| {
            let required = required(api, 0, ListenerKind::Broker).unwrap_or(Required::OnEach(&[]));
            Arc::new(Restricted { required, ..own.clone() })
        }))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.is_none()
    }

    /// Whether the request may go on to its handler.
    pub(crate) fn admits(&self) -> bool {
        self.0
            .as_ref()
            .is_none_or(|it| !matches!(it.required, Required::OnCluster(_)) || self.cluster().is_ok())
    }

    pub(crate) fn topic(&self, name: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::Topic, name, ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    }

    pub(crate) fn group(&self, id: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::Group, id, ErrorCode::GROUP_AUTHORIZATION_FAILED)
    }

    pub(crate) fn transactional_id(&self, id: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::TransactionalId, id, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    }

    pub(crate) fn cluster(&self) -> Result<(), ErrorCode> {
        self.check(ResourceType::Cluster, CLUSTER_NAME, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
    }

    /// Checks a resource of DescribeConfigs or AlterConfigs.
    pub(crate) fn config(&self, kind: i8, name: &str) -> Result<(), ControllerError> {
        let checked = match kind {
            ConfigKey::TOPIC => self.topic(name),
            ConfigKey::GROUP => self.group(name),
            _ => self.cluster(),
        };
        checked.map_err(denial)
    }

    /// Checks a resource that the client named, and logs a denial.
    fn check(&self, resource: ResourceType, name: &str, error: ErrorCode) -> Result<(), ErrorCode> {
        let Some(it) = self.0.as_ref().filter(|_| !self.includes(resource, name)) else { return Ok(()) };
        if it.log.allows() {
            let operation = it.required.on(resource).unwrap_or(AclOperation::Unknown);
            let (principal, host, api) = (&it.principal, it.host, it.api.name());
            tracing::warn!(
                "{principal:.200} from {host} is denied {operation} on {resource} {name:.300}, in {api}"
            );
        }
        Err(error)
    }

    /// Whether the client has what the API requires for this resource. It is for listings, and logs nothing.
    pub(crate) fn includes(&self, resource: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|it| {
            it.required.on(resource).is_some_and(|operation| self.allows(operation, resource, name))
                || it
                    .required
                    .on_cluster()
                    .iter()
                    .any(|any| self.allows(*any, ResourceType::Cluster, CLUSTER_NAME))
        })
    }

    /// Whether that holds for some resource of this type, which need not exist.
    pub(crate) fn includes_any(&self, resource: ResourceType) -> bool {
        self.0.as_ref().is_none_or(|it| it.index.any_name(resource, |name| self.includes(resource, name)))
    }

    /// Whether the client may do this, whatever the API.
    pub(crate) fn allows(&self, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|it| {
            it.index
                .decide((it.principal.as_str(), it.host), operation, resource, name)
                .unwrap_or(it.allow_if_no_acl)
        })
    }

    /// A response's authorized operations, as a set of bits, if they were requested.
    pub(crate) fn operations(&self, is_requested: bool, resource: ResourceType, name: &str) -> i32 {
        if !is_requested {
            return i32::MIN;
        }
        if resource == ResourceType::Cluster && !self.allows(AclOperation::Describe, resource, name) {
            return 0;
        }
        let allowed =
            resource.operations().iter().filter(|operation| self.allows(**operation, resource, name));
        allowed.fold(0, |bits, operation| bits | (1 << *operation as i8))
    }

    /// The topics that the client's regular expression may match.
    pub(crate) fn topic_filter(&self, context: &Context) -> Option<TopicFilter> {
        context.config.authorizer.as_ref()?;
        let version = self.0.as_ref().map_or_else(|| context.node.catalog().kept_version, |it| it.version);
        let access = self.clone();
        Some(TopicFilter::new(version, move |name| access.includes(ResourceType::Topic, name)))
    }
}
