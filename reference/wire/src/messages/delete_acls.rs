//! `DeleteAcls` (31): removes the access control entries that match filters.

crate::message! { request;
    DeleteAclsRequest: key 31, versions 1..=3, flexible 2.. {
        filters: Vec<DeleteAclsFilter>, 0..;
    }

    struct DeleteAclsFilter {
        resource_type_filter: i8, 0..;
        resource_name_filter: Option<Str> = Some(Default::default()), 0.., null 0..;
        pattern_type_filter: i8 = 3, 1..;
        principal_filter: Option<Str> = Some(Default::default()), 0.., null 0..;
        host_filter: Option<Str> = Some(Default::default()), 0.., null 0..;
        operation: i8, 0..;
        permission_type: i8, 0..;
    }
}

crate::message! { response;
    DeleteAclsResponse: key 31, versions 1..=3, flexible 2.. {
        throttle_time_ms: i32, 0..;
        filter_results: Vec<DeleteAclsFilterResult>, 0..;
    }

    struct DeleteAclsFilterResult {
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
        matching_acls: Vec<DeleteAclsMatchingAcl>, 0..;
    }

    struct DeleteAclsMatchingAcl {
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
        resource_type: i8, 0..;
        resource_name: Str, 0..;
        pattern_type: i8 = 3, 1..;
        principal: Str, 0..;
        host: Str, 0..;
        operation: i8, 0..;
        permission_type: i8, 0..;
    }
}
