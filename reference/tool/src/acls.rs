//! `acls`: adds, removes and lists ACLs, with the options and output of `kafka-acls.sh`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::io::{BufRead, Read as _, Write};
use std::net::IpAddr;

use clap::{ArgGroup, Args};
use highwater_client::admin::Admin;
use highwater_wire::Str;
use highwater_wire::acl::{
    AclOperation, AclPermissionType, CLUSTER_NAME, PatternType, ResourceType, WILDCARD,
};
use highwater_wire::messages::DescribeAclsRequest;
use highwater_wire::messages::create_acls::request::AclCreation;
use highwater_wire::messages::delete_acls::request::DeleteAclsFilter;

use crate::online::{EitherPlace, block_on};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::topics::check;
use crate::{ExitKind, ToolError};

/// What `--producer` and `--consumer` cannot be combined with.
const NOT_WITH_ROLES: [&str; 4] = ["list", "operation", "deny_principal", "deny_host"];

/// The most bytes that are read as the answer to a question.
const ANSWER_BYTES_MAX: u64 = 1024;

/// The arguments of `acls`.
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("action").required(true).multiple(false).args(["add", "remove", "list"])))]
#[command(like_kafka("acls"))]
#[non_exhaustive]
pub struct AclsArgs {
    #[command(flatten)]
    place: EitherPlace,
    /// Add ACLs
    #[arg(long)]
    add: bool,
    /// Remove ACLs; without a principal, all of the resource's
    #[arg(long)]
    remove: bool,
    /// List the ACLs of the given resources, or all
    #[arg(long)]
    list: bool,
    /// A topic, or * for all; resources may be repeated
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// A group, or * for all
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// A transactional id, or * for all
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
    /// A delegation token, on Kafka's brokers
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// An owner of delegation tokens, on Kafka's brokers
    #[arg(long, value_name = "TYPE:NAME")]
    user_principal: Vec<String>,
    /// literal or prefixed; to list or remove, also any (either) or match (all that apply to the name)
    #[arg(long, value_name = "TYPE", default_value = "literal", value_parser = |text: &str| named(PatternType::KNOWN, text))]
    resource_pattern_type: PatternType,
    /// Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite or All; may be repeated
    #[arg(long, value_name = "NAME", default_value = "All", value_parser = |text: &str| named(AclOperation::KNOWN, text))]
    operation: Vec<AclOperation>,
    /// Allow this principal, or User:* for all; may be repeated
    #[arg(long, value_name = "TYPE:NAME", value_parser = principal, conflicts_with = "list")]
    allow_principal: Vec<Str>,
    /// Deny this principal, whatever else allows it; may be repeated
    #[arg(long, value_name = "TYPE:NAME", value_parser = principal, conflicts_with = "list")]
    deny_principal: Vec<Str>,
    /// Allow only from this IP address; may be repeated
    #[arg(long, value_name = "ADDRESS", requires = "allow_principal", conflicts_with = "list")]
    allow_host: Vec<String>,
    /// Deny only from this IP address; may be repeated
    #[arg(long, value_name = "ADDRESS", requires = "deny_principal", conflicts_with = "list")]
    deny_host: Vec<String>,
    /// With --list: only this principal's ACLs; may be repeated
    #[arg(long, value_name = "TYPE:NAME", value_parser = principal, conflicts_with_all = ["add", "remove"])]
    principal: Vec<Str>,
    /// What a producer needs: Write and Describe on topics and transactional ids, and Create on topics
    #[arg(long, requires_all = ["topic", "allow_principal"], conflicts_with_all = NOT_WITH_ROLES)]
    producer: bool,
    /// With --producer: also IdempotentWrite on the cluster
    #[arg(long, requires = "producer", conflicts_with_all = NOT_WITH_ROLES)]
    idempotent: bool,
    /// What a consumer needs: Read and Describe on topics, and Read on groups
    #[arg(long, requires_all = ["topic", "group", "allow_principal"], conflicts_with_all = NOT_WITH_ROLES)]
    consumer: bool,
    /// Remove without asking
    #[arg(long)]
    force: bool,
}

/// Finds a code by its name, in any case and with or without underscores.
fn named<T: Display + Copy>(known: &[T], text: &str) -> Result<T, String> {
    let plain = |name: &str| name.trim().replace('_', "").to_lowercase();
    let found = known.iter().copied().find(|code| plain(&code.to_string()) == plain(text));
    found.ok_or_else(|| format!("expected one of {}", joined(known)))
}

fn joined<T: Display>(items: &[T]) -> String {
    Vec::from_iter(items.iter().map(T::to_string)).join(", ")
}

fn principal(text: &str) -> Result<Str, &'static str> {
    text.contains(':').then(|| text.trim().into()).ok_or("expected TYPE:NAME, such as User:alice")
}

/// The resources that an ACL applies to, or a filter for those.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Pattern {
    resource: ResourceType,
    name: Str,
    kind: PatternType,
}

/// The rest of an ACL.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    principal: Str,
    host: Str,
    operation: AclOperation,
    permission: AclPermissionType,
}

type Acls = BTreeMap<Pattern, BTreeSet<Entry>>;

impl Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { resource, name, kind } = self;
        write!(f, "ResourcePattern(resourceType={resource}, name={name}, patternType={kind})")
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, host, operation, permission } = self;
        write!(f, "(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
    }
}

/// Runs the tool. `input` answers the questions of `--remove`.
///
/// # Errors
/// If the options do not fit together, or the operation fails.
pub fn run(
    args: &AclsArgs,
    input: &mut dyn BufRead,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let changes = if args.list { Acls::new() } else { args.changes().map_err(ToolError::Usage)? };
    for host in args.allow_host.iter().chain(&args.deny_host).map(|host| host.trim()) {
        if args.add && host != WILDCARD && host.parse::<IpAddr>().is_err() {
            writeln!(err, "warning: the host {host} is not an IP address, so it matches no client")?;
        }
    }
    block_on(async {
        let admin = args.place.admin(err).await?;
        for (pattern, entries) in &changes {
            if args.add {
                add(&admin, pattern, entries, out).await?;
            } else if args.force || confirm(pattern, entries, input, out)? {
                remove(&admin, pattern, entries, err).await?;
            }
        }
        if args.list {
            list(args, &admin, out).await?;
        }
        Ok(ExitKind::Success)
    })
}

impl AclsArgs {
    fn patterns(&self) -> Vec<Pattern> {
        let mut patterns = Vec::new();
        for (resource, names) in [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &self.user_principal),
        ] {
            let kind = self.resource_pattern_type;
            patterns.extend(names.iter().map(|name| Pattern { resource, name: name.trim().into(), kind }));
        }
        if self.cluster || self.idempotent {
            let (resource, kind) = (ResourceType::Cluster, PatternType::Literal);
            patterns.push(Pattern { resource, name: CLUSTER_NAME.into(), kind });
        }
        patterns
    }

    /// The operations that the options stand for on this type of resource.
    fn operations(&self, resource: ResourceType) -> Vec<AclOperation> {
        use AclOperation::{Create, Describe, IdempotentWrite, Read, Write};
        let by_option: [(bool, ResourceType, &[AclOperation]); 6] = [
            (self.producer, ResourceType::Topic, &[Write, Describe, Create]),
            (self.producer, ResourceType::TransactionalId, &[Write, Describe]),
            (self.idempotent, ResourceType::Cluster, &[IdempotentWrite]),
            (self.consumer, ResourceType::Topic, &[Read, Describe]),
            (self.consumer, ResourceType::Group, &[Read]),
            (!self.producer && !self.consumer, resource, &self.operation),
        ];
        let given = by_option.into_iter().filter(|(is_given, on, _)| *is_given && *on == resource);
        given.flat_map(|(.., operations)| operations).copied().collect()
    }

    fn entries(&self, operation: AclOperation) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (permission, principals, hosts) in [
            (AclPermissionType::Allow, &self.allow_principal, &self.allow_host),
            (AclPermissionType::Deny, &self.deny_principal, &self.deny_host),
        ] {
            for host in hosts.iter().map(|host| host.trim()).chain(hosts.is_empty().then_some(WILDCARD)) {
                let entry = |principal| Entry { principal, host: host.into(), operation, permission };
                entries.extend(principals.iter().cloned().map(entry));
            }
        }
        entries
    }

    /// The ACLs to add or remove. A pattern without entries loses all that it has.
    fn changes(&self) -> Result<Acls, String> {
        if self.add && matches!(self.resource_pattern_type, PatternType::Any | PatternType::Match) {
            return Err("--add needs --resource-pattern-type literal or prefixed".into());
        }
        let has_principal = !self.allow_principal.is_empty() || !self.deny_principal.is_empty();
        if !has_principal && (self.add || self.operation != [AclOperation::All]) {
            return Err("give --allow-principal or --deny-principal".into());
        }
        if self.consumer && !self.producer && (self.cluster || !self.transactional_id.is_empty()) {
            return Err("--consumer takes only --topic and --group".into());
        }
        let mut acls = Acls::new();
        for pattern in self.patterns() {
            for operation in self.operations(pattern.resource) {
                let (resource, known) = (pattern.resource, pattern.resource.operations());
                if operation != AclOperation::All && !known.contains(&operation) {
                    return Err(format!(
                        "a {resource} has no operation {operation}, only {} and ALL",
                        joined(known)
                    ));
                }
                acls.entry(pattern.clone()).or_default().extend(self.entries(operation));
            }
        }
        if acls.is_empty() {
            return Err("give a resource: --topic, --group, --transactional-id or --cluster".into());
        }
        Ok(acls)
    }
}

/// The ACLs that match a pattern, or all.
async fn describe(admin: &Admin, pattern: Option<&Pattern>) -> Result<Acls, ToolError> {
    let filter = DescribeAclsRequest {
        resource_type_filter: pattern.map_or(ResourceType::Any, |it| it.resource) as i8,
        resource_name_filter: pattern.map(|it| it.name.clone()),
        pattern_type_filter: pattern.map_or(PatternType::Any, |it| it.kind) as i8,
        principal_filter: None,
        host_filter: None,
        operation: AclOperation::Any as i8,
        permission_type: AclPermissionType::Any as i8,
    };
    let mut acls = Acls::new();
    for found in admin.describe_acls(&filter).await? {
        let (resource, kind) = (found.resource_type.into(), found.pattern_type.into());
        let entries = found.acls.into_iter().map(|it| Entry {
            principal: it.principal,
            host: it.host,
            operation: it.operation.into(),
            permission: it.permission_type.into(),
        });
        acls.entry(Pattern { resource, name: found.resource_name, kind }).or_default().extend(entries);
    }
    Ok(acls)
}

fn print<'a>(entries: impl IntoIterator<Item = &'a Entry>, out: &mut dyn Write) -> std::io::Result<()> {
    entries.into_iter().try_for_each(|entry| out.write_all(b"\t").and_then(|()| writeln!(out, "{entry}")))?;
    writeln!(out)
}

async fn list(args: &AclsArgs, admin: &Admin, out: &mut dyn Write) -> Result<(), ToolError> {
    let patterns = args.patterns();
    let mut acls = if patterns.is_empty() { describe(admin, None).await? } else { Acls::new() };
    for pattern in &patterns {
        acls.extend(describe(admin, Some(pattern)).await?);
    }
    for only in args.principal.iter().map(Some).chain(args.principal.is_empty().then_some(None)) {
        if let Some(principal) = only {
            writeln!(out, "ACLs for principal `{principal}`")?;
        }
        for (pattern, entries) in &acls {
            let mut shown =
                entries.iter().filter(|it| only.is_none_or(|only| *only == it.principal)).peekable();
            if shown.peek().is_some() {
                writeln!(out, "Current ACLs for resource `{pattern}`:")?;
                print(shown, out)?;
            }
        }
    }
    Ok(())
}

async fn add(
    admin: &Admin,
    pattern: &Pattern,
    entries: &BTreeSet<Entry>,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let existing = describe(admin, Some(pattern)).await?.remove(pattern).unwrap_or_default();
    // All are sent, since the broker that was asked may not have seen a removal yet.
    let creations = entries.iter().map(|entry| AclCreation {
        resource_type: pattern.resource as i8,
        resource_name: pattern.name.clone(),
        resource_pattern_type: pattern.kind as i8,
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        operation: entry.operation as i8,
        permission_type: entry.permission as i8,
    });
    for result in admin.create_acls(creations.collect()).await? {
        check(result.error_code, result.error_message.as_ref(), &pattern.name)?;
    }
    for entry in entries.intersection(&existing) {
        writeln!(out, "Acl (pattern={pattern}, entry={entry}) already exists.")?;
    }
    if !entries.is_subset(&existing) {
        writeln!(out, "Adding ACLs for resource `{pattern}`: ")?;
        write!(out, " ")?;
        print(entries.difference(&existing), out)?;
    }
    Ok(())
}

fn confirm(
    pattern: &Pattern,
    entries: &BTreeSet<Entry>,
    input: &mut dyn BufRead,
    out: &mut dyn Write,
) -> Result<bool, ToolError> {
    print(entries, out)?;
    writeln!(
        out,
        "Remove {} ACLs from `{pattern}`? (y/n)",
        if entries.is_empty() { "all" } else { "these" }
    )?;
    let mut answer = Vec::new();
    if input.take(ANSWER_BYTES_MAX).read_until(b'\n', &mut answer)? == 0 {
        return Err(ToolError::Usage("found no answer on standard input; give --force".to_owned()));
    }
    Ok(answer.trim_ascii().eq_ignore_ascii_case(b"y"))
}

async fn remove(
    admin: &Admin,
    pattern: &Pattern,
    entries: &BTreeSet<Entry>,
    err: &mut dyn Write,
) -> Result<(), ToolError> {
    let filters =
        entries.iter().map(Some).chain(entries.is_empty().then_some(None)).map(|entry| DeleteAclsFilter {
            resource_type_filter: pattern.resource as i8,
            resource_name_filter: Some(pattern.name.clone()),
            pattern_type_filter: pattern.kind as i8,
            principal_filter: entry.map(|it| it.principal.clone()),
            host_filter: entry.map(|it| it.host.clone()),
            operation: entry.map_or(AclOperation::Any, |it| it.operation) as i8,
            permission_type: entry.map_or(AclPermissionType::Any, |it| it.permission) as i8,
        });
    let results = admin.delete_acls(filters.collect()).await?;
    for result in &results {
        check(result.error_code, result.error_message.as_ref(), &pattern.name)?;
        for acl in &result.matching_acls {
            check(acl.error_code, acl.error_message.as_ref(), &acl.resource_name)?;
        }
    }
    if results.iter().all(|result| result.matching_acls.is_empty()) {
        writeln!(
            err,
            "warning: nothing was removed from `{pattern}`: operation and host must be as in --list"
        )?;
    }
    Ok(())
}
