//! The requests that each [`Resource`] supports.

use reqwest::Method;

use super::endpoints::{with_namespace, with_query};
use super::send::Request;
use super::{Client, ClientError};
use crate::model::{ObjectReply, RevisionReply};
use crate::resource::Resource;

impl Client {
    /// Lists the visible objects of one or all namespaces, sorted by namespace and name.
    pub async fn list<T: Resource>(&self, namespace: Option<&str>) -> Result<Vec<T>, ClientError> {
        self.call(Request::new(Method::GET, &with_namespace(T::PATH, namespace))).await
    }

    /// Returns the object with this id.
    pub async fn get<T: Resource>(&self, id: T::Id) -> Result<T, ClientError> {
        let path = format!("{}/{id}", T::PATH);
        self.call(Request::new(Method::GET, &path)).await
    }

    /// Creates an object, and its namespace if that is missing. A secret replaces an existing one of the same name.
    pub async fn create<T: Resource>(&self, request: &T::Create) -> Result<ObjectReply<T>, ClientError> {
        self.call(Request::new(Method::POST, T::PATH).json(request)?).await
    }

    /// Deletes an object. With `force`, also if a deployment uses it.
    pub async fn delete<T: Resource>(&self, id: T::Id, force: bool) -> Result<RevisionReply, ClientError> {
        let path = with_query(&format!("{}/{id}", T::PATH), if force { "force=true" } else { "" });
        self.call(Request::new(Method::DELETE, &path)).await
    }
}
