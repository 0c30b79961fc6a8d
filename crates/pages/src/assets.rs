//! The files that pages load, and the headers that a server sends with pages and files.

/// A file that is part of the program.
#[derive(Debug, Clone, Copy)]
pub struct Asset {
    /// The path of its URL.
    pub path: &'static str,
    /// The value of `Content-Type`.
    pub media_type: &'static str,
    /// The content.
    pub text: &'static str,
}

macro_rules! embed {
    ($name:literal, $media_type:literal) => {
        Asset {
            path: concat!("/assets/", $name),
            media_type: concat!($media_type, "; charset=utf-8"),
            text: include_str!(concat!("../assets/", $name)),
        }
    };
}

pub(crate) const STYLE: Asset = embed!("style.css", "text/css");
pub(crate) const LOGO: Asset = embed!("logo.svg", "image/svg+xml");
pub(crate) const SHOP_SCRIPT: Asset = embed!("shop.js", "text/javascript");
pub(crate) const REFERENCE_SCRIPT: Asset = embed!("reference.js", "text/javascript");
pub(crate) const CONSOLE_SCRIPT: Asset = embed!("console.js", "text/javascript");
pub(crate) const MY_DATA_SCRIPT: Asset = embed!("my-data.js", "text/javascript");
pub(crate) const JOIN_SCRIPT: Asset = embed!("join.js", "text/javascript");
const EDITOR_SCRIPT: Asset = embed!("editor.js", "text/javascript");
const DESK_SCRIPT: Asset = embed!("desk.js", "text/javascript");
const UPLOAD_SCRIPT: Asset = embed!("upload.js", "text/javascript");
const TRANSFER_SCRIPT: Asset = embed!("file-transfer.js", "text/javascript");
const DOWNLOAD_SCRIPT: Asset = embed!("download.js", "text/javascript");
const ELEMENTS_SCRIPT: Asset = embed!("elements.js", "text/javascript");
const PRODUCTS_SCRIPT: Asset = embed!("products.js", "text/javascript");
const CATALOG_SCRIPT: Asset = embed!("catalog.js", "text/javascript");
const ROW_EDITOR_SCRIPT: Asset = embed!("row-editor.js", "text/javascript");
const SHOP_FORM_SCRIPT: Asset = embed!("shop-form.js", "text/javascript");
const SERVER_KEYS_SCRIPT: Asset = embed!("server-keys.js", "text/javascript");
const REGULATOR_SCRIPT: Asset = embed!("regulator.js", "text/javascript");
const RECOVERY_SCRIPT: Asset = embed!("recovery.js", "text/javascript");
const SIGNING_SCRIPT: Asset = embed!("signing.js", "text/javascript");
/// `<bailiwick-row>`, for the pages of other sites. `npm run build` in `clients/typescript` writes it.
pub const ROW_SCRIPT: Asset = embed!("row.js", "text/javascript");

/// All files that the program's own pages load.
pub const ASSETS: [Asset; 21] = [
    STYLE,
    LOGO,
    SHOP_SCRIPT,
    REFERENCE_SCRIPT,
    CONSOLE_SCRIPT,
    SIGNING_SCRIPT,
    RECOVERY_SCRIPT,
    JOIN_SCRIPT,
    REGULATOR_SCRIPT,
    SERVER_KEYS_SCRIPT,
    MY_DATA_SCRIPT,
    DESK_SCRIPT,
    EDITOR_SCRIPT,
    UPLOAD_SCRIPT,
    TRANSFER_SCRIPT,
    DOWNLOAD_SCRIPT,
    ELEMENTS_SCRIPT,
    PRODUCTS_SCRIPT,
    CATALOG_SCRIPT,
    SHOP_FORM_SCRIPT,
    ROW_EDITOR_SCRIPT,
];

/// The headers that keep a page to its own origin, and out of other sites' frames.
pub const SECURITY_HEADERS: [(&str, &str); 3] = [
    (
        "content-security-policy",
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_asset_names_another_host() {
        for asset in ASSETS {
            let text = asset.text.replace("http://www.w3.org/2000/svg", "");
            assert!(!text.contains("://"), "{}", asset.path);
        }
    }
}
