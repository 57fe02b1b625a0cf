//! `DescribeClientQuotas` (48): lists the quotas that match a filter (KIP-546).

crate::message! { request;
    DescribeClientQuotasRequest: key 48, versions 0..=1, flexible 1.. {
        components: Vec<ComponentData>, 0..;
        strict: bool, 0..;
    }

    struct ComponentData {
        entity_type: Str, 0..;
        match_type: i8, 0..;
        match_name: Option<Str> = Some(Default::default()), 0.., null 0..;
    }
}

crate::message! { response;
    DescribeClientQuotasResponse: key 48, versions 0..=1, flexible 1.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
        entries: Option<Vec<EntryData>> = Some(Default::default()), 0.., null 0..;
    }

    struct EntryData {
        entity: Vec<EntityData>, 0..;
        values: Vec<ValueData>, 0..;
    }

    struct EntityData {
        entity_type: Str, 0..;
        entity_name: Option<Str> = Some(Default::default()), 0.., null 0..;
    }

    struct ValueData {
        key: Str, 0..;
        value: f64, 0..;
    }
}

/// The `match_type` for the entity of one name.
pub const MATCH_EXACT: i8 = 0;
/// The `match_type` for the default entity.
pub const MATCH_DEFAULT: i8 = 1;
/// The `match_type` for every entity of a type.
pub const MATCH_ANY: i8 = 2;
