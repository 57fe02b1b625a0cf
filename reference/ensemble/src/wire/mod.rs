//! Server-to-server messages in ZooKeeper's wire format.

mod notification;
mod packet;
mod stream;

pub(crate) use notification::{decode as read_notification, encode as write_notification};
pub(crate) use packet::{
    LearnerNames, ReceivedPacket, read as read_packet, write as write_packet, write_data,
};
pub(crate) use stream::Stream;
