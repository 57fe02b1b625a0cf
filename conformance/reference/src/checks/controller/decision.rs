//! A controller's metadata and responses are those of the [`Model`]. The input says which clause that is.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Token;
use highwater_core::controller::{ControllerError, ControllerResponse, Image};

use super::model::{Content, Expected, Model};

/// What a controller was given.
#[derive(Clone, Copy)]
pub(crate) enum Input {
    RegisterBroker,
    Heartbeat,
    UnregisterBroker,
    /// A broker has registered in ZooKeeper.
    ZooKeeperRegistration,
    AlterPartition,
    ElectLeaders,
    CreateTopics,
    CreatePartitions,
    DeleteTopics,
    AlterConfigs,
    UpdateFeatures,
    AllocateProducerIds,
    Timer,
    /// A snapshot and records to replay, while it is active.
    ReplayWhileActive,
    /// A request that it handles just before it is deposed.
    LastRequest,
    /// A record that only Kafka's controllers write.
    ForeignRecord,
    /// A request while it leads but is not yet active.
    EarlyRequest,
    Takeover,
}

/// The result of an input.
pub(crate) enum Decision<'a> {
    /// The metadata, and the model once it has [adopted](Model::adopt_choices) the controller's choices.
    Metadata { input: Input, image: &'a Image, model: &'a Model },
    /// The response, and what the model expects for each of its items.
    Response { input: Input, token: Token, response: &'a ControllerResponse, expected: &'a [Expected] },
}

fn follows_model<const INPUT: u8>(decision: &Decision<'_>) -> Outcome {
    match *decision {
        Decision::Metadata { input, image, model } if input as u8 == INPUT => same_metadata(image, model),
        Decision::Response { input, token, response, expected } if input as u8 == INPUT => {
            same_response(token, response, expected)
        }
        _ => Ok(()),
    }
}

fn same_metadata(image: &Image, model: &Model) -> Outcome {
    let Model { brokers, settings, topics, .. } = model;
    ensure!(brokers == image.brokers(), "{brokers:?}", "{:?}", image.brokers());
    ensure!(settings == image.configs(), "{settings:?}", "{:?}", image.configs());
    let expected = (&model.features, &model.controllers, model.next_producer_id);
    let found = (image.features(), image.controllers(), image.next_producer_id());
    ensure!(found == expected, "{expected:?}", "the features, controllers and next producer id {found:?}");
    let is_same = topics == image.topics();
    for (id, topic) in topics.iter().filter(|_| !is_same) {
        for (index, expected) in &topic.partitions {
            let Some(found) = image.registration(*id, *index) else { continue };
            ensure!(found == expected, "{expected:?}", "{found:?}");
        }
    }
    ensure!(is_same, "{topics:?}", "the topics {:?}", image.topics());
    Ok(())
}

fn same_response(token: Token, response: &ControllerResponse, expected: &[Expected]) -> Outcome {
    let found = results(response);
    let fits = |pair: (&Result<Content, i16>, &Expected)| match pair {
        (Ok(Content::Topic(_)), Ok(Content::None)) => true,
        (Ok(content), Ok(expected)) => content == expected,
        (Err(code), Err(codes)) => codes.contains(code),
        _ => false,
    };
    ensure!(
        found.len() == expected.len() && found.iter().zip(expected).all(fits),
        "{expected:?}",
        "input {token} getting the response {response:?}"
    );
    Ok(())
}

/// One result per item of a request, or one for the whole request.
fn results(response: &ControllerResponse) -> Vec<Result<Content, i16>> {
    fn one<T>(result: &Result<T, ControllerError>, content: fn(&T) -> Content) -> Result<Content, i16> {
        result.as_ref().map(content).map_err(|error| error.code)
    }
    fn each<T>(
        results: &Result<Vec<T>, ControllerError>,
        content: fn(&T) -> Result<Content, i16>,
    ) -> Vec<Result<Content, i16>> {
        results.as_ref().map_or_else(|error| vec![Err(error.code)], |all| all.iter().map(content).collect())
    }
    match response {
        ControllerResponse::RegisterBroker(result) => vec![one(result, |epoch| Content::Numbers(*epoch, 0))],
        ControllerResponse::Heartbeat(result) => vec![one(result, |status| Content::Standing(*status))],
        ControllerResponse::AllocateProducerIds(result) => {
            vec![one(result, |it| Content::Numbers(it.0, it.1.into()))]
        }
        ControllerResponse::UnregisterBroker(result) | ControllerResponse::UpdateFeatures(result) => {
            vec![one(result, |()| Content::None)]
        }
        ControllerResponse::AlterPartitions(results) => {
            each(results, |(topic, index, result)| match result {
                Ok(state) => Ok(Content::Partition(*topic, *index, state.clone())),
                Err(error) => Err(*error as i16),
            })
        }
        ControllerResponse::CreateTopics(results) => {
            each(results, |result| one(result, |id| Content::Topic(*id)))
        }
        ControllerResponse::ElectLeaders(results) => each(results, |it| one(&it.2, |()| Content::None)),
        ControllerResponse::DeleteTopics(results)
        | ControllerResponse::CreatePartitions(results)
        | ControllerResponse::AlterConfigs(results) => {
            each(results, |result| one(result, |()| Content::None))
        }
    }
}

checks! {
    Decision<'_>: [
        "controller/broker/1" => follows_model::<{ Input::RegisterBroker as u8 }>,
        "controller/broker/2" => follows_model::<{ Input::Heartbeat as u8 }>,
        "controller/broker/3" => follows_model::<{ Input::Takeover as u8 }>,
        "controller/broker/4" => follows_model::<{ Input::UnregisterBroker as u8 }>,
        "controller/broker/5" => follows_model::<{ Input::ZooKeeperRegistration as u8 }>,
        "controller/topic/1" => follows_model::<{ Input::CreateTopics as u8 }>,
        "controller/topic/3" => follows_model::<{ Input::CreatePartitions as u8 }>,
        "controller/topic/4" => follows_model::<{ Input::DeleteTopics as u8 }>,
        "controller/topic/5" => follows_model::<{ Input::AlterConfigs as u8 }>,
        "controller/features/2" => follows_model::<{ Input::UpdateFeatures as u8 }>,
        "controller/log/2" => follows_model::<{ Input::ReplayWhileActive as u8 }>,
        "controller/log/3" => follows_model::<{ Input::LastRequest as u8 }>,
        "controller/log/5" => follows_model::<{ Input::ForeignRecord as u8 }>,
        "isr/isr/2" => follows_model::<{ Input::AlterPartition as u8 }>,
        "isr/elect/2" => follows_model::<{ Input::ElectLeaders as u8 }>,
        "isr/produce/5" => follows_model::<{ Input::AllocateProducerIds as u8 }>,
        "isr/broker/2" => follows_model::<{ Input::Timer as u8 }>,
        "kraft/activation/1" => follows_model::<{ Input::EarlyRequest as u8 }>,
    ];
}
