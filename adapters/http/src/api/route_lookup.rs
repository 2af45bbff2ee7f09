//! Finds the operation at an address, in a table that is built once from the rows of `routes.rs`.

use crate::api::operation::ApiOperation;
use crate::api::routes::OPERATIONS;
use crate::response::problem::Problem;
use http::Method;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

/// The routes of each [`resource_segment`]. Those with a verb are first, since the name of a user may
/// contain a `:`, and only a known verb is one.
static TABLE: LazyLock<BTreeMap<&[u8], Vec<Route>>> = LazyLock::new(|| {
    let mut table = BTreeMap::<_, Vec<Route>>::new();
    for operation in OPERATIONS {
        let routes = table.entry(resource_segment(operation.path)).or_default();
        match routes.iter_mut().find(|route| route.path == operation.path) {
            Some(route) => route.operations.push(operation),
            None => routes.push(Route::new(operation)),
        }
    }
    for routes in table.values_mut() {
        routes.sort_by_key(|route| route.verb_suffix().is_none());
    }
    table
});

/// The operations with the same path.
struct Route {
    /// The path in the notation of `OpenAPI`.
    path: &'static str,
    prefix: &'static str,
    names: PathPlaceholders,
    suffix: &'static str,
    operations: Vec<&'static ApiOperation>,
}

/// What a path has between its fixed beginning and its fixed end.
enum PathPlaceholders {
    None,
    One,
    /// The name of a lock, which may consist of several parts.
    Lock,
    /// Two names, with this text between them.
    Two(&'static str),
}

/// The second part of a path, such as `locks`. It is never a name that a client chooses.
fn resource_segment(path: &str) -> &[u8] {
    let part = path.as_bytes().split(|byte| *byte == b'/').nth(2);
    part.unwrap_or_default()
}

/// The operation with this method and address, and the position of the name in `path`. Of an address
/// with two names that includes both. None if there is nothing at this address.
pub(crate) fn find_operation(
    method: &Method,
    path: &str,
) -> Result<Option<(&'static ApiOperation, Range<usize>)>, Problem> {
    let method = match method {
        &Method::HEAD => "GET",
        method => method.as_str(),
    };
    let routes = TABLE
        .get(resource_segment(path))
        .map_or(&[][..], Vec::as_slice);
    let found = routes
        .iter()
        .find_map(|route| Some((route, route.extract_path_name(path)?)));
    let Some((route, name)) = found else {
        return Ok(None);
    };
    match route
        .operations
        .iter()
        .find(|operation| operation.method == method)
    {
        Some(operation) => {
            let start = route.prefix.len();
            Ok(Some((operation, start..start + name.len())))
        }
        None => {
            let has_verb = method == "POST" && name.contains(':');
            let unknown_verb = has_verb.then(|| route.unknown_verb_error(routes)).flatten();
            Err(unknown_verb.unwrap_or_else(|| route.method_not_allowed()))
        }
    }
}

impl Route {
    fn new(operation: &'static ApiOperation) -> Self {
        let path = operation.path;
        let parts: Vec<&str> = path.split(['{', '}']).collect();
        let (before, names, after) = match parts[..] {
            [before, "lock", after] => (before, PathPlaceholders::Lock, after),
            [before, _, after] => (before, PathPlaceholders::One, after),
            [before, _, between, _, after] => (before, PathPlaceholders::Two(between), after),
            _ => (path, PathPlaceholders::None, ""),
        };
        Self {
            path,
            prefix: before,
            names,
            suffix: after,
            operations: vec![operation],
        }
    }

    /// The verb after the name, with its colon.
    fn verb_suffix(&self) -> Option<&'static str> {
        Some(self.suffix).filter(|after| after.starts_with(':'))
    }

    /// The name in an address of this route, still escaped. None if the address is another one.
    fn extract_path_name<'a>(&self, path: &'a str) -> Option<&'a str> {
        let name = path.strip_suffix(self.suffix)?.strip_prefix(self.prefix)?;
        let is_part = |part: &str| !part.is_empty() && !part.contains('/');
        let is_name = match self.names {
            PathPlaceholders::None => name.is_empty(),
            PathPlaceholders::One => is_part(name),
            PathPlaceholders::Lock => !name.is_empty(),
            PathPlaceholders::Two(between) => {
                let both = name.split_once(between);
                both.is_some_and(|(first, second)| is_part(first) && is_part(second))
            }
        };
        is_name.then_some(name)
    }

    /// The error that names the verbs which `routes` add to this path. None if they add none.
    fn unknown_verb_error(&self, routes: &[Self]) -> Option<Problem> {
        let rests = routes
            .iter()
            .filter_map(|route| route.path.strip_prefix(self.path));
        let verbs: Vec<&str> = rests.filter(|rest| rest.starts_with(':')).collect();
        Some(Problem::not_found(match verbs.split_last()? {
            (only, []) => format!("the only action here is {only}"),
            (last, others) => {
                let name = self.operations[0]
                    .path_parameters()
                    .next()
                    .unwrap_or_default();
                let others = others.join(", ");
                format!("the actions of a {name} are {others} and {last}")
            }
        }))
    }

    fn method_not_allowed(&self) -> Problem {
        let with_head = |method| if method == "GET" { "GET, HEAD" } else { method };
        let methods = Vec::from_iter(
            self.operations
                .iter()
                .map(|operation| with_head(operation.method)),
        );
        Problem::method_not_allowed(&methods.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::find_operation;
    use crate::api::routes::OPERATIONS;

    /// Fails for a row that another one hides, or whose path has a form that the table does not know.
    #[test]
    fn every_operation_is_found_at_its_address() {
        for operation in OPERATIONS {
            let path = operation.path.replace('{', "<").replace('}', ">");
            let method = operation.method.parse().expect("it is a method");
            let found = find_operation(&method, &path).expect("it has this method");
            let (found, name) = found.expect("it has this address");
            assert_eq!(found.id, operation.id);
            let names = path.find('<').zip(path.rfind('>'));
            assert_eq!(&path[name], names.map_or("", |(from, to)| &path[from..=to]));
        }
    }
}
