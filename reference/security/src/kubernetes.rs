//! Reads a Secret or a ConfigMap with the service account of this process's pod, as Strimzi's configuration providers do.

use std::collections::BTreeMap;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use ureq::Error::StatusCode;

use crate::{store, web};

/// Where Kubernetes mounts a pod's token, its namespace and the cluster's certificate.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// A resource has up to 1 MiB of data, before it is encoded.
const BYTES_MAX: u64 = 8 << 20;

/// A kind of Kubernetes resource that holds values by key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum KubernetesResource {
    /// A Secret.
    Secret,
    /// A ConfigMap.
    ConfigMap,
}

impl KubernetesResource {
    /// Fetches the values of `[NAMESPACE/]NAME`, which blocks. `variable` looks up the pod's environment.
    ///
    /// # Errors
    /// Outside a pod, or if the API server does not hand the resource out.
    pub fn read(
        self,
        path: &str,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<BTreeMap<String, Vec<u8>>, String> {
        let host = variable("KUBERNETES_SERVICE_HOST").ok_or_else(|| {
            format!("a {self:?} can be read only in a Kubernetes pod, and KUBERNETES_SERVICE_HOST is not set")
        })?;
        let port = variable("KUBERNETES_SERVICE_PORT").unwrap_or_else(|| "443".to_owned());
        let server = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let (namespace, name) = match (path.split_once('/'), variable("KUBERNETES_NAMESPACE")) {
            (Some((namespace, name)), _) => (namespace.to_owned(), name),
            (None, Some(namespace)) => (namespace, path),
            (None, None) => (read(&format!("{ACCOUNT}/namespace"))?, path),
        };
        if !is_name(&namespace) || !is_name(name) {
            return Err(
                "expected NAMESPACE/NAME or NAME, of lower-case letters, digits, dashes and dots".to_owned()
            );
        }
        let file = |key, name| read(&variable(key).unwrap_or_else(|| format!("{ACCOUNT}/{name}")));
        let token = file("KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN", "token")?;
        let authority = [("ssl.truststore.certificates", file("KUBERNETES_CERTS_CA_FILE", "ca.crt")?)];
        let trusted = store::trusted_or_system(&authority.into_iter().collect())
            .map_err(|why| format!("the certificate of the Kubernetes cluster: {why}"))?;
        let kind = if self == Self::Secret { "secrets" } else { "configmaps" };
        let request =
            web::agent(&trusted).get(format!("https://{server}/api/v1/namespaces/{namespace}/{kind}/{name}"));
        let response = request.header("Authorization", format!("Bearer {token}")).call();
        let text =
            response.and_then(|response| web::text(response, BYTES_MAX)).map_err(|error| match error {
                StatusCode(401) => {
                    format!("Kubernetes at {server} does not accept the service account's token")
                }
                StatusCode(403) => {
                    format!("the pod's service account needs a role that may get this {self:?}")
                }
                StatusCode(404) => format!("the namespace {namespace} has no {self:?} {name}"),
                error => format!("Kubernetes at {server}: {error}"),
            })?;
        self.values(&text)
            .ok_or_else(|| format!("Kubernetes at {server} sent something other than a {self:?}"))
    }

    fn values(self, text: &str) -> Option<BTreeMap<String, Vec<u8>>> {
        let (resource, mut values) = (serde_json::from_str::<Value>(text).ok()?, BTreeMap::new());
        for (field, is_encoded) in [("data", self == Self::Secret), ("binaryData", true)] {
            for (key, value) in resource[field].as_object().into_iter().flatten() {
                let value = value.as_str()?;
                values.insert(
                    key.clone(),
                    if is_encoded { BASE64_STANDARD.decode(value).ok()? } else { value.into() },
                );
            }
        }
        Some(values)
    }
}

fn is_name(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    name.starts_with(is_plain) && name.chars().all(|letter| is_plain(letter) || ['-', '.'].contains(&letter))
}

fn read(path: &str) -> Result<String, String> {
    match highwater_text::read(Path::new(path), BYTES_MAX).map_err(|error| format!("{path}: {error}"))?.trim()
    {
        "" => Err(format!("{path} is empty")),
        text => Ok(text.to_owned()),
    }
}
