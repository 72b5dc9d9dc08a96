//! Declarations of routes. The reference of the admin API is generated from them.

use axum::Router;
use axum::handler::Handler;
use axum::http;
use axum::routing::{MethodFilter, on};
use roomkeeper_auth::Role;
use serde::Serialize;

/// The methods that routes use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "HTTP defines them")]
pub enum Method {
    Get,
    Put,
    Post,
    Delete,
}

/// One method of one path.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Route {
    method: Method,
    path: &'static str,
    /// The least role that may use it.
    pub role: Role,
    /// Its query parameters. Others are refused.
    pub query: &'static [&'static str],
    /// Whether it needs a token even on loopback, if clients need one.
    pub is_private: bool,
    /// Markdown.
    about: &'static str,
}

impl Route {
    /// A route without query parameters, which needs a token if clients do.
    #[must_use]
    pub const fn new(method: Method, path: &'static str, role: Role, about: &'static str) -> Self {
        Self { method, path, role, query: &[], is_private: true, about }
    }

    /// Sets [`Route::query`].
    #[must_use]
    pub const fn with_query(self, query: &'static [&'static str]) -> Self {
        Self { query, ..self }
    }

    /// Clears [`Route::is_private`], for a route that monitoring reads.
    #[must_use]
    pub const fn open_on_loopback(self) -> Self {
        Self { is_private: false, ..self }
    }

    /// Whether it serves requests with this method and path pattern.
    #[must_use]
    pub fn serves(&self, method: &http::Method, path: &str) -> bool {
        let has_method = match self.method {
            Method::Get => method == http::Method::GET || method == http::Method::HEAD,
            Method::Put => method == http::Method::PUT,
            Method::Post => method == http::Method::POST,
            Method::Delete => method == http::Method::DELETE,
        };
        has_method && path == self.path
    }
}

/// Routes with their handlers, which find the caller's [`Role`] and `UserId` as extensions of the request.
#[derive(Clone)]
#[must_use]
pub struct Routes<S = ()> {
    router: Router<S>,
    declared: Vec<Route>,
}

impl<S: Clone + Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self { router: Router::new(), declared: Vec::new() }
    }
}

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    /// Adds a route.
    pub fn route<T: 'static>(mut self, route: Route, handler: impl Handler<T, S>) -> Self {
        let method = match route.method {
            Method::Get => MethodFilter::GET,
            Method::Put => MethodFilter::PUT,
            Method::Post => MethodFilter::POST,
            Method::Delete => MethodFilter::DELETE,
        };
        self.declared.push(route);
        Self { router: self.router.route(route.path, on(method, handler)), ..self }
    }

    /// Adds other routes.
    pub fn merge(mut self, other: Self) -> Self {
        self.declared.extend(other.declared);
        Self { router: self.router.merge(other.router), ..self }
    }

    /// Gives the handlers their state.
    pub fn with_state(self, state: S) -> Routes {
        Routes { router: self.router.with_state(state), declared: self.declared }
    }

    /// The declarations.
    #[must_use]
    pub fn declared(&self) -> &[Route] {
        &self.declared
    }

    /// The handlers, without any check of their callers.
    pub fn into_unguarded(self) -> Router<S> {
        self.router
    }
}
