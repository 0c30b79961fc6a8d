//! Gives the elements of known XML namespaces their usual prefixes. A file may choose any other, such as `ns0`.

use quick_xml::name::{NamespaceResolver, QName, ResolveResult};

/// The usual prefixes, each after the start of its namespace's name without the scheme.
const USUAL_PREFIXES: [(&str, &str); 11] = [
    ("www.itunes.com/dtds/podcast-1.0", "itunes"),
    ("search.yahoo.com/mrss", "media"),
    ("video.search.yahoo.com/mrss", "media"),
    ("www.rssboard.org/media-rss", "media"),
    ("base.google.com/ns/1.0", "g"),
    ("purl.org/dc/elements/1.1", "dc"),
    ("purl.org/rss/1.0/modules/content", "content"),
    ("www.google.com/schemas/play-podcasts", "googleplay"),
    ("podcastindex.org/namespace/1.0", "podcast"),
    ("wordpress.org/export/", "wp"),
    ("www.w3.org/2005/atom", "atom"),
];

/// The naming of one file's elements.
#[derive(Default)]
pub(super) struct ElementNames {
    /// The usual prefix of the root's namespace, if that is a known one. Its elements get no prefix.
    root_prefix: Option<&'static str>,
}

impl ElementNames {
    pub(super) fn name_element(&mut self, resolver: &NamespaceResolver, name: QName<'_>) -> String {
        let (namespace, local) = resolver.resolve_element(name);
        let prefix = match namespace {
            ResolveResult::Bound(namespace) => find_usual_prefix(namespace.into_inner()),
            _ => None,
        };
        if resolver.level() == 1 {
            self.root_prefix = prefix;
        }
        match prefix {
            None => name.into_inner().to_owned(),
            _ if prefix == self.root_prefix => local.into_inner().to_owned(),
            Some(prefix) => format!("{prefix}:{}", local.into_inner()),
        }
    }
}

fn find_usual_prefix(namespace: &str) -> Option<&'static str> {
    let name = namespace.trim().split_once("://")?.1.to_lowercase();
    if name.starts_with("wordpress.org/") && name.ends_with("/excerpt/") {
        return Some("excerpt");
    }
    USUAL_PREFIXES.iter().find(|(start, _)| name.starts_with(start)).map(|(_, prefix)| *prefix)
}
