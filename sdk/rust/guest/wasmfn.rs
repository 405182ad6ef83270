//! What every function needs: short ways to read a request and to write a response.

mod abi;
mod depth;
pub mod http;
mod json;
mod unknown;

use std::collections::BTreeMap;

use prost_types::Duration;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sha2::{Digest, Sha256};

pub use self::abi::{debug, info};
pub use self::json::{from_struct, to_struct};
use crate::fnv1::{
    self, Condition, Ready, Resource, ResponseMeta, RunFunctionRequest, RunFunctionResponse,
    Severity, Status,
};

/// How long Crossplane may reuse the answer to an identical request.
const TTL_SECONDS: i64 = 60;

/// What a function returns. A text will do as an error: `Err("spec.region is missing".into())`.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Runs the function as the module does, with messages instead of bytes: for unit tests.
pub fn respond(request: &RunFunctionRequest) -> RunFunctionResponse {
    let mut response = RunFunctionResponse {
        // Crossplane deletes what a response leaves out.
        desired: request.desired.clone(),
        context: request.context.clone(),
        ..Default::default()
    };
    if let Err(error) = crate::compose(request, &mut response) {
        response.add_result(Severity::Fatal, &error.to_string());
    }
    // Where a function asks for more resources, the runtime sets a TTL that fits.
    if response.meta.is_none() && response.requirements.is_none() {
        response.meta = Some(ResponseMeta {
            tag: request.meta.clone().unwrap_or_default().tag,
            ttl: Some(Duration {
                seconds: TTL_SECONDS,
                nanos: 0,
            }),
        });
    }
    response
}

impl RunFunctionRequest {
    /// Reads the step's `config`. What is null in it counts as missing.
    pub fn config<T: DeserializeOwned>(&self) -> Result<T> {
        let input = self.input.as_ref().map(from_struct).unwrap_or_default();
        json::read(input["config"].clone(), "config")
    }

    /// Returns the composite resource as it is in the cluster.
    pub fn composite(&self) -> Value {
        let observed = self.observed.as_ref();
        let composite = observed.and_then(|state| state.composite.as_ref());
        composite.map(Resource::to_json).unwrap_or_default()
    }

    /// Returns the namespace for composed resources: the XR's, else its claim's, else `default`.
    /// Crossplane sets one only for a namespaced XR, and cannot apply a namespaced resource without it.
    pub fn namespace(&self) -> String {
        let xr = self.composite();
        // A nested XR has the claim's label, but no claimRef.
        let label = "/metadata/labels/crossplane.io~1claim-namespace";
        ["/metadata/namespace", label, "/spec/claimRef/namespace"]
            .into_iter()
            .filter_map(|path| xr.pointer(path)?.as_str())
            .find(|namespace| !namespace.is_empty())
            .unwrap_or("default")
            .into()
    }

    /// Returns a composed resource as it is in the cluster, null until it is there.
    pub fn observed_resource(&self, name: &str) -> Value {
        let observed = self.observed.as_ref();
        let resource = observed.and_then(|state| state.resources.get(name));
        resource.map(Resource::to_json).unwrap_or_default()
    }

    /// Returns `Ready::True` if a composed resource is observed with the condition `Ready=True`.
    /// Otherwise it returns `Ready::False`, and the composite resource waits.
    pub fn readiness(&self, name: &str) -> Ready {
        let resource = self.observed_resource(name);
        let conditions = resource["status"]["conditions"].as_array();
        let is_ready = conditions
            .into_iter()
            .flatten()
            .any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
        if is_ready { Ready::True } else { Ready::False }
    }

    /// Returns `Ready::True` once a composed resource is observed. Use it instead of
    /// [`Self::readiness`] for kinds without conditions, such as ConfigMap and Secret.
    pub fn ready_if_observed(&self, name: &str) -> Ready {
        match &self.observed {
            Some(state) if state.resources.contains_key(name) => Ready::True,
            _ => Ready::False,
        }
    }

    /// Returns the `metadata.name` of a composed resource that sets no name, even before it exists.
    /// `name` is its key in the desired state. Use it to refer to another resource: if you wait
    /// until that one is observed, Crossplane deletes what you omit.
    pub fn generated_name(&self, name: &str) -> String {
        // Crossplane never renames an object, and the XR's UID changes when it is restored.
        if let Some(existing) = self.observed_resource(name)["metadata"]["name"].as_str() {
            return existing.into();
        }
        let xr = &self.composite()["metadata"];
        let label = xr["labels"]["crossplane.io/composite"].as_str();
        let prefix = label.or(xr["name"].as_str()).unwrap_or_default();
        let uid = xr["uid"].as_str().unwrap_or_default();
        let digest = Sha256::digest(format!("{uid}{name}"));
        let suffix: String = digest[..6].iter().map(|b| format!("{b:02x}")).collect();
        format!("{prefix:.50}-{suffix}")
    }
}

impl RunFunctionResponse {
    /// Returns the composed resources that this step and earlier ones desire, by name.
    pub fn desired_resources(&mut self) -> &mut BTreeMap<String, Resource> {
        &mut self.desired.get_or_insert_default().resources
    }

    /// Desires a composed resource. Unless this step calls it ready, another one must.
    pub fn set_desired(&mut self, name: &str, object: Value, ready: Ready) {
        let resource = Resource {
            resource: Some(to_struct(object)),
            ready: ready.into(),
            ..Default::default()
        };
        self.desired_resources().insert(name.into(), resource);
    }

    /// Tells whoever owns the composite resource something: an event, on every call.
    pub fn add_result(&mut self, severity: Severity, message: &str) {
        self.results.push(fnv1::Result {
            severity: severity.into(),
            message: message.into(),
            ..Default::default()
        });
    }

    /// Sets a condition of the composite resource, such as `DatabaseReady`.
    pub fn set_condition(&mut self, kind: &str, status: Status, reason: &str, message: &str) {
        self.conditions.push(Condition {
            r#type: kind.into(),
            status: status.into(),
            reason: reason.into(),
            message: Some(message.into()),
            ..Default::default()
        });
    }
}

impl Resource {
    /// Returns the Kubernetes object.
    pub fn to_json(&self) -> Value {
        self.resource.as_ref().map(from_struct).unwrap_or_default()
    }

    /// Replaces the Kubernetes object, and nothing else.
    pub fn set_json(&mut self, object: Value) {
        self.resource = Some(to_struct(object));
    }
}

/// Joins parts to the name of a resource: `child_name(&["my-app", "bucket"])`. Where that is no DNS
/// label, or has more than 63 characters, it is made one and ends with a hash.
pub fn child_name(parts: &[&str]) -> String {
    let name = parts.join("-");
    let is_allowed = |c| matches!(c, 'a'..='z' | '0'..='9' | '-');
    let is_trimmed = name == name.trim_matches('-');
    if is_trimmed && (1..=63).contains(&name.len()) && name.chars().all(is_allowed) {
        return name;
    }

    let lower = name.to_lowercase();
    let words = lower.split(|c: char| !c.is_ascii_alphanumeric());
    let mut words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    if words.is_empty() {
        words.push("x");
    }
    // FNV-1a: what the standard library hashes with may change.
    let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    format!("{:.54}-{hash:08x}", words.join("-"))
}
