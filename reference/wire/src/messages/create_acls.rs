//! `CreateAcls` (30): adds access control entries.

crate::message! { request;
    CreateAclsRequest: key 30, versions 1..=3, flexible 2.. {
        creations: Vec<AclCreation>, 0..;
    }

    struct AclCreation {
        resource_type: i8, 0..;
        resource_name: Str, 0..;
        resource_pattern_type: i8 = 3, 1..;
        principal: Str, 0..;
        host: Str, 0..;
        operation: i8, 0..;
        permission_type: i8, 0..;
    }
}

crate::message! { response;
    CreateAclsResponse: key 30, versions 1..=3, flexible 2.. {
        throttle_time_ms: i32, 0..;
        results: Vec<AclCreationResult>, 0..;
    }

    struct AclCreationResult {
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
    }
}
