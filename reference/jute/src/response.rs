//! Responses to clients.

use alloc::string::String;
use alloc::vec::Vec;

use crate::codec::{DecodeError, Record, operations, records};
use crate::data::ClientInfo;
use crate::request::{MultiHeader, SaslRequest};
use crate::{Acl, OpCode, Stat};

operations! {
    /// A response without its header. An error response has no body.
    pub enum Response {
        /// The path, including any sequence number.
        Create(PathResponse),
        /// Nothing.
        Delete(()),
        /// The stat.
        Exists(Stat),
        /// Data and stat.
        GetData(GetDataResponse),
        /// The new stat.
        SetData(Stat),
        /// The ACL and the stat.
        GetAcl(GetAclResponse),
        /// The new stat.
        SetAcl(Stat),
        /// The children's names.
        GetChildren(GetChildrenResponse),
        /// The path from the request.
        Sync(PathResponse),
        /// Nothing.
        Ping(()),
        /// The children's names and the stat.
        GetChildren2(GetChildren2Response),
        /// Nothing.
        Check(()),
        /// A result for each operation.
        Multi(MultiResponse),
        /// Path and stat.
        Create2(Create2Response),
        /// The members, and the stat of the node that stores them.
        Reconfig(GetDataResponse),
        /// Nothing.
        CheckWatches(()),
        /// Nothing.
        RemoveWatches(()),
        /// Path and stat.
        CreateContainer(Create2Response),
        /// Nothing.
        DeleteContainer(()),
        /// Path and stat.
        CreateTtl(Create2Response),
        /// A result for each operation.
        MultiRead(MultiResponse),
        /// Nothing.
        Auth(()),
        /// Nothing.
        SetWatches(()),
        /// A token.
        Sasl(SaslRequest),
        /// Paths.
        GetEphemerals(GetChildrenResponse),
        /// The number of descendants.
        GetAllChildrenNumber(NumberResponse),
        /// Nothing.
        SetWatches2(()),
        /// An error code that indicates success.
        AddWatch(ErrorResponse),
        /// The client's identities.
        WhoAmI(WhoAmIResponse),
        /// Nothing: the client gets a [`ConnectResponse`](crate::connect::ConnectResponse).
        CreateSession(()),
        /// Nothing.
        CloseSession(()),
    }
}

records! {
    /// A path.
    pub struct PathResponse {
        /// The path.
        path: String,
    }

    /// A node that was created.
    pub struct Create2Response {
        /// Its path, including any sequence number.
        path: String,
        /// Its stat.
        stat: Stat,
    }

    /// A node's data and stat.
    pub struct GetDataResponse {
        /// The data, exactly as it was set.
        data: Option<Vec<u8>>,
        /// Its stat.
        stat: Stat,
    }

    /// A node's ACL and stat.
    pub struct GetAclResponse {
        /// The ACL.
        acl: Vec<Acl>,
        /// The node's stat.
        stat: Stat,
    }

    /// Names of children, or paths.
    pub struct GetChildrenResponse {
        /// In no particular order.
        children: Vec<String>,
    }

    /// Names of children, and the stat.
    pub struct GetChildren2Response {
        /// In no particular order.
        children: Vec<String>,
        /// The node's stat.
        stat: Stat,
    }

    /// A count.
    #[derive(Copy)]
    pub struct NumberResponse {
        /// The number of nodes.
        number: i32,
    }

    /// A body that consists of an error code.
    #[derive(Copy)]
    pub struct ErrorResponse {
        /// The number of an [`ErrorCode`](crate::ErrorCode), or 0.
        err: i32,
    }

    /// The client's identities as the server sees them.
    pub struct WhoAmIResponse {
        /// All of its identities.
        clients: Vec<ClientInfo>,
    }
}

/// The results of a multi, in the order of its operations. If one failed, all are errors.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MultiResponse {
    /// One for each operation.
    pub results: Vec<OpResult>,
}

/// The result of one operation in a multi.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpResult {
    /// Created by `create`.
    Create(PathResponse),
    /// Created by any other create operation.
    Create2(Create2Response),
    /// Deleted.
    Delete,
    /// Data replaced.
    SetData(Stat),
    /// The condition holds.
    Check,
    /// The children's names.
    GetChildren(GetChildrenResponse),
    /// Data and stat.
    GetData(GetDataResponse),
    /// The number of an [`ErrorCode`](crate::ErrorCode), or 0 for an operation that succeeded before another
    /// failed.
    Error(i32),
}

impl OpResult {
    /// Appends the header for a result of `op`, for callers that write the body without a record. `err` is 0
    /// unless `op` is [`Error`](OpCode::Error).
    pub fn write_header(op: OpCode, err: i32, out: &mut Vec<u8>) {
        MultiHeader { op: op.number(), done: false, err }.write(out);
    }

    /// Appends header and body.
    pub fn write(&self, out: &mut Vec<u8>) {
        let (op, err) = match self {
            Self::Create(_) => (OpCode::Create, 0),
            Self::Create2(_) => (OpCode::Create2, 0),
            Self::Delete => (OpCode::Delete, 0),
            Self::SetData(_) => (OpCode::SetData, 0),
            Self::Check => (OpCode::Check, 0),
            Self::GetChildren(_) => (OpCode::GetChildren, 0),
            Self::GetData(_) => (OpCode::GetData, 0),
            Self::Error(err) => (OpCode::Error, *err),
        };
        Self::write_header(op, err, out);
        match self {
            Self::Create(created) => created.write(out),
            Self::Create2(created) => created.write(out),
            Self::Delete | Self::Check => {}
            Self::SetData(stat) => stat.write(out),
            Self::GetChildren(children) => children.write(out),
            Self::GetData(data) => data.write(out),
            Self::Error(err) => err.write(out),
        }
    }
}

impl Record for MultiResponse {
    const LEAST: usize = MultiHeader::LEAST;

    fn write(&self, out: &mut Vec<u8>) {
        for result in &self.results {
            result.write(out);
        }
        MultiHeader::END.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let mut results = Vec::new();
        loop {
            let header = MultiHeader::read(input)?;
            if header.done {
                return Ok(Self { results });
            }
            results.push(match OpCode::from_number(header.op) {
                Some(OpCode::Create) => OpResult::Create(Record::read(input)?),
                Some(OpCode::Create2) => OpResult::Create2(Record::read(input)?),
                Some(OpCode::Delete) => OpResult::Delete,
                Some(OpCode::SetData) => OpResult::SetData(Record::read(input)?),
                Some(OpCode::Check) => OpResult::Check,
                Some(OpCode::GetChildren) => OpResult::GetChildren(Record::read(input)?),
                Some(OpCode::GetData) => OpResult::GetData(Record::read(input)?),
                Some(OpCode::Error) => OpResult::Error(Record::read(input)?),
                _ => return Err(DecodeError::OpCode(header.op)),
            });
        }
    }
}
