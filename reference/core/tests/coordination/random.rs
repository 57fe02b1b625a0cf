//! Random writes from several clients, many in flight at once, checked against the [naive
//! tree](crate::coordination::naive).

use highwater_core::coordination::{Settings, is_proposed};
use highwater_jute::response::{MultiResponse, OpResult};
use highwater_jute::{ErrorCode, Request, Response, Stat};
use proptest::prelude::*;

use crate::coordination::naive::Naive;
use crate::coordination::requests::Requests;
use crate::coordination::snapshots::dump;
use crate::coordination::world::{Frame, World, settings};

/// Extracts the created paths or the error from a response.
fn outcome(response: &Result<Response, ErrorCode>) -> Result<Vec<String>, ErrorCode> {
    Ok(match response.as_ref().map_err(|error| *error)? {
        Response::Create(created) => vec![created.path.clone()],
        Response::Create2(created) | Response::CreateContainer(created) | Response::CreateTtl(created) => {
            vec![created.path.clone()]
        }
        Response::Multi(MultiResponse { results }) => {
            // The first non-zero error belongs to the operation that failed.
            let failed = results.iter().find_map(|result| match result {
                OpResult::Error(error) => ErrorCode::from_number(*error),
                _ => None,
            });
            if let Some(error) = failed {
                return Err(error);
            }
            let path = |result: &OpResult| match result {
                OpResult::Create(created) => Some(created.path.clone()),
                OpResult::Create2(created) => Some(created.path.clone()),
                _ => None,
            };
            results.iter().filter_map(path).collect()
        }
        _ => Vec::new(),
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn writes_under_way_do_what_they_would_do_one_by_one(seed: u64) {
        let mut requests = Requests::new(seed, false);
        let mut world = World::new(Settings { seed, ..settings() });
        let mut naive = Naive::new();
        let mut session = 0;
        let mut sessions = [0; 3];
        for client in 0..60 {
            let who = requests.below(3) as usize;
            // Start a new session if needed. Some sessions end after their last request.
            if sessions[who] == 0 {
                session += 1;
                sessions[who] = session;
                world.connect(who as u64, session, 10_000);
            }
            let mut batch: Vec<Request> =
                (0..requests.below(12)).map(|_| requests.any(0)).filter(is_proposed).collect();
            batch.retain(|request| !matches!(request, Request::SetAcl(_)));
            if client % 10 == 9 {
                batch.push(Request::CloseSession(()));
            }
            let mut zxid = i64::from(world.zxid);
            let reported = world.ask(who as u64, batch.clone());
            for (request, frame) in batch.iter().zip(&reported) {
                zxid += 1;
                let Frame::Answer(response, _) = frame else { panic!("nobody watches anything") };
                let expected = naive.write(sessions[who], zxid, request);
                prop_assert_eq!(outcome(response), expected, "{:?}", request);
            }
            if matches!(batch.last(), Some(Request::CloseSession(()))) {
                world.disconnect(who as u64);
                sessions[who] = 0;
            }
            let ours: Vec<(String, Option<Vec<u8>>, Stat, i32)> = dump(&mut world.database)
                .into_iter()
                .filter(|node| !node.path.starts_with("/zookeeper"))
                .map(|node| (node.path, node.data, Stat { ctime: 0, mtime: 0, ..node.stat }, node.below))
                .collect();
            for (path, data, stat, below) in &ours {
                let key = if path == "/" { "" } else { path };
                prop_assert!(naive.nodes.contains_key(key), "{} should have gone", path);
                let mut expected = naive.stat(key);
                let mut expected_below = naive.below(key);
                if path == "/" {
                    // `/zookeeper` and its two children are built in, so they were never created.
                    expected_below += 3;
                    expected.num_children += 1;
                    expected.cversion -= 1;
                    prop_assert_eq!(data, &Some(Vec::new()));
                } else {
                    prop_assert_eq!(data, &naive.nodes[key].data);
                }
                prop_assert_eq!(stat, &expected, "{}", path);
                prop_assert_eq!(*below, expected_below, "below {}", path);
            }
            prop_assert_eq!(ours.len(), naive.nodes.len());
        }
    }
}
