//! Finds objects by name, and only where an administrator made them. A tenant can give an object any name and any
//! content.

use k8s_openapi::NamespaceResourceScope;
use kube::api::ListParams;
use kube::core::Request;
use kube::{Client, Resource};
use serde::Deserialize;

use crate::client::{WatchError, answered};

/// The namespaces in which only administrators create objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustedNamespaces {
    /// The namespace in which ironlb runs.
    pub own: String,
    /// The namespaces in which other load balancers may run.
    pub others: Vec<String>,
}

impl TrustedNamespaces {
    /// The trusted namespaces that have an object of this kind and name.
    pub(crate) async fn containing<O>(&self, client: &Client, name: &str) -> Result<Vec<String>, WatchError>
    where
        O: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        let mut found = namespaces_with::<O>(client, name).await?;
        found.retain(|namespace| *namespace == self.own || self.others.contains(namespace));
        Ok(found)
    }
}

/// The namespace of each object of this kind and name. It is empty for a cluster-scoped kind.
///
/// Parses nothing else, because the API server accepts metadata that `ObjectMeta` refuses. One such object would fail
/// the whole list.
pub(crate) async fn namespaces_with<O: Resource<DynamicType = ()>>(
    client: &Client,
    name: &str,
) -> Result<Vec<String>, WatchError> {
    #[derive(Deserialize)]
    struct List {
        items: Option<Vec<Item>>,
    }
    #[derive(Deserialize)]
    struct Item {
        metadata: Metadata,
    }
    #[derive(Deserialize)]
    struct Metadata {
        #[serde(default)]
        namespace: String,
    }

    let request = Request::new(O::url_path(&(), None)).list_metadata(&by_name(name));
    let list: List = answered(client.request(request.map_err(kube::Error::BuildRequest)?)).await?;
    Ok(list.items.into_iter().flatten().map(|item| item.metadata.namespace).collect())
}

/// Selects one name. A role can limit such a list to names.
pub(crate) fn by_name(name: &str) -> ListParams {
    ListParams::default().fields(&format!("metadata.name={name}"))
}
