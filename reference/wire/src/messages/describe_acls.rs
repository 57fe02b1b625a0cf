//! `DescribeAcls` (29): lists the access control entries that match a filter.

crate::message! { request;
    DescribeAclsRequest: key 29, versions 1..=3, flexible 2.. {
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
    DescribeAclsResponse: key 29, versions 1..=3, flexible 2.. {
        throttle_time_ms: i32, 0..;
        error_code: i16, 0..;
        error_message: Option<Str> = Some(Default::default()), 0.., null 0..;
        resources: Vec<DescribeAclsResource>, 0..;
    }

    struct DescribeAclsResource {
        resource_type: i8, 0..;
        resource_name: Str, 0..;
        pattern_type: i8 = 3, 1..;
        acls: Vec<AclDescription>, 0..;
    }

    struct AclDescription {
        principal: Str, 0..;
        host: Str, 0..;
        operation: i8, 0..;
        permission_type: i8, 0..;
    }
}
