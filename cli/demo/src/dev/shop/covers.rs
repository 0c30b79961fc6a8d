//! The pictures of items. A poster has its own, and a film borrows one that suits a genre.

use bailiwick_proto::v1;

const COVERS: &str = include_str!("../../../../../deploy/catalog/covers.tsv");
const COVERS_PER_MOTIF: usize = 36;
/// The most telling genre comes first.
const GENRE_MOTIFS: [(&str, &str); 15] = [
    ("Sci-Fi", "space"),
    ("Western", "desert"),
    ("Musical", "music"),
    ("Horror", "forest"),
    ("Crime", "city"),
    ("Romance", "flowers"),
    ("Fantasy", "forest"),
    ("Adventure", "sea"),
    ("War", "desert"),
    ("Action", "mountains"),
    ("Thriller", "city"),
    ("Comedy", "kitchen"),
    ("Children", "flowers"),
    ("Drama", "geometry"),
    ("Documentary", "geometry"),
];

pub(super) fn find_svg(cover: &str) -> Option<&'static str> {
    COVERS.lines().skip(1).find_map(|line| line.strip_prefix(cover)?.strip_prefix('\t'))
}

/// Returns the URL of an item's picture.
pub(super) fn choose_cover(item: &v1::Item) -> Option<String> {
    if find_svg(&item.item).is_some() {
        return Some(format!("/shop/covers/{}", item.item));
    }
    let film: usize = item.item.parse().ok()?;
    let (_, motif) =
        GENRE_MOTIFS.iter().find(|(genre, _)| item.category.iter().any(|own| own == genre))?;
    Some(format!("/shop/covers/{motif}-{}", film % COVERS_PER_MOTIF + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{DatasetSource, load};

    #[test]
    fn posters_and_films_have_pictures() {
        for source in [DatasetSource::Posters, DatasetSource::MovieLens] {
            for item in load(&source, None).unwrap().items.iter().take(100) {
                let url = choose_cover(item).unwrap();
                assert!(find_svg(url.rsplit('/').next().unwrap()).unwrap().starts_with("<svg"));
            }
        }
        assert_eq!(choose_cover(&v1::Item { item: "7".into(), ..v1::Item::default() }), None);
    }
}
