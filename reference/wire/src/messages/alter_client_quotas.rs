//! `AlterClientQuotas` (49): sets and removes quotas (KIP-546).

crate::message! { request;
    AlterClientQuotasRequest: key 49, versions 0..=1, flexible 1.. {
        entries: Vec<EntryData>, 0..;
        validate_only: bool, 0..;
    }

    struct EntryData {
        entity: Vec<EntityData>, 0..;
        ops: Vec<OpData>, 0..;
    }

    struct EntityData {
        entity_type: Str, 0..;
        entity_name: Option<Str> = Some(Default::default()), 0.., null 0..;
    }

    struct OpData {
        key: Str, 0..;
        value: f64, 0..;
        remove: bool, 0..;
    }
}

crate::message! { response;
    AlterClientQuotasResponse: key 49, versions 0..=1, flexible 1.. {
        throttle_time_ms: i32, 0..;
        entries: Vec<EntryData>, 0..;
    }

    struct EntryData {
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
        entity: Vec<EntityData>, 0..;
    }

    struct EntityData {
        entity_type: Str, 0..;
        entity_name: Option<Str> = Some(Default::default()), 0.., null 0..;
    }
}
