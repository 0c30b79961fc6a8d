//! Compiles the .proto files into `proto/src/generated/`, without a system protoc. `cargo generate-proto` runs it.
//!
//! The generated code is committed, so that a build of the product needs neither this program nor its dependencies.

use std::path::Path;

use prost::Message as _;

const PUBLIC: [&str; 3] = [
    "proto/bailiwick/v1/api.proto",
    "proto/bailiwick/v1/law.proto",
    "proto/bailiwick/v1/rights.proto",
];
const INTERNAL: [&str; 5] = [
    "proto/bailiwick/edge/v1/edge.proto",
    "proto/bailiwick/edge/v1/operations.proto",
    "proto/bailiwick/peer/v1/peer.proto",
    "proto/bailiwick/store/v1/control.proto",
    "proto/bailiwick/store/v1/store.proto",
];
/// The messages whose JSON form is in `proto/src/attribute_json.rs`.
const WRITTEN_BY_HAND: [&str; 2] = ["AttributeValue", "TextList"];
/// Routers of earlier releases refuse these fields, even if they are null.
const LATER_REQUEST_FIELDS: &[&str] = &[
    "Consent.purposes",
    "Event.progress",
    "ImportedEvent.progress",
    "PutConsentRequest.purposes",
    "ImportedEvent.former",
    "ImportedEvent.sensitive",
    "ImportedEvent.toggle",
    "ImportedEvent.purposes",
    "ImportedEvent.age_assurance",
    "ImportedEvent.gpc",
    "ImportedEvent.log_id",
    "ImportedEvent.position",
    "ImportedEvent.reason",
    "ImportedEvent.reason_item",
    "ImportedEvent.answered_at",
    "Consent.answered_at",
    "ChoiceTimes.consent",
    "ChoiceTimes.sensitive",
    "ChoiceTimes.toggle",
    "ChoiceTimes.advertising",
    "ChoiceTimes.notification",
    "Item.is_unconfirmed",
    "Row.is_unconfirmed",
    "Row.objectives",
    "Row.exploration",
    "Row.fatigue",
    "Experiment.objectives",
    "Experiment.exploration",
    "Experiment.fatigue",
    "Experiment.distinct",
    "Experiment.infer_language",
    "Experiment.goal",
    "Experiment.run",
    "Objectives.fair_attention",
    "Row.ask",
    "Row.infer_language",
    "Row.vector_share",
    "Experiment.vector_share",
    "Row.distinct",
    "RecommendRequest.distinct",
    "Item.series",
    "Item.episode",
    "Item.hidden",
    "PatchItemRequest.hidden",
    "PatchItemRequest.series",
    "PatchItemRequest.episode",
    "Shop.is_unconfirmed",
    "Shop.history",
    "Shop.is_feed",
    "CreateServerKeyRequest.service",
];
/// The same for lists, which are left out if they are empty.
const LATER_REQUEST_LISTS: &[&str] =
    &["Item.former_ids", "Item.public_attributes", "PatchItemRequest.former_ids"];
const WITH_SERVICES: [&str; 2] = ["bailiwick.v1.rs", "bailiwick.edge.v1.rs"];
const DERIVES: &str = "#[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    std::env::set_current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."))?;
    let scratch = std::env::current_exe()?.with_file_name("generated-proto");
    std::fs::create_dir_all(&scratch)?;
    let out = scratch.as_path();
    let public = protox::compile(PUBLIC, ["proto"])?;
    std::fs::write(out.join("public.bin"), public.encode_to_vec())?;
    // The internal files come first, because this step also writes an empty module for the public file.
    tonic_prost_build::configure()
        .out_dir(out)
        .extern_path(".bailiwick.v1", "crate::v1")
        .btree_map(".")
        // Fields with the values of models and updates. As `Bytes` they share the memory of the frame.
        .bytes(".bailiwick.peer.v1.LearnAsk.model")
        .bytes(".bailiwick.peer.v1.LearnTell.masked")
        .compile_fds(protox::compile(INTERNAL, ["proto"])?)?;
    // The JSON form uses the same names as the messages. Readers of answers skip fields that a newer release added.
    // `validate::read_json` refuses the unknown fields of requests, and the schemas of requests say so.
    let mut builder = tonic_prost_build::configure().out_dir(out).btree_map(".");
    let messages = public.file.iter().flat_map(|file| &file.message_type);
    for message in messages.filter(|message| !WRITTEN_BY_HAND.contains(&message.name())) {
        let path = format!(".bailiwick.v1.{}", message.name());
        builder = builder.type_attribute(&path, DERIVES);
        if message.name() == "ShopTexts" {
            builder = builder.type_attribute(&path, "#[serde(transparent)]");
            continue;
        }
        builder = builder.type_attribute(&path, "#[serde(default)]");
        if message.name().contains("Request") {
            builder = builder.type_attribute(&path, "#[schemars(deny_unknown_fields)]");
        }
        if message.name() == "Item" {
            builder =
                builder.type_attribute(&path, r#"#[serde(remote = "Self", rename = "Item")]"#);
        }
        for field in &message.field {
            // A map is a list of entries, which are declared inside its message.
            let is_map = field.type_name().starts_with(&format!("{path}."));
            let reader = match (field.type_name.is_some() && !is_map, field.label().as_str_name()) {
                // serde reads `null` into an `Option` by itself, and would compile a reader for each field.
                (false, _) if field.proto3_optional() => continue,
                (false, _) => "read_nullable",
                (true, "LABEL_REPEATED") => "read_messages",
                (true, _) => "read_message",
            };
            let attribute = choose_serde_attribute(message.name(), field.name(), reader);
            builder = builder.field_attribute(format!("{path}.{}", field.name()), attribute);
        }
    }
    for (fields, is_absent) in
        [(LATER_REQUEST_FIELDS, "Option::is_none"), (LATER_REQUEST_LISTS, "Vec::is_empty")]
    {
        for field in fields {
            let attribute = format!(r#"#[serde(skip_serializing_if = "{is_absent}")]"#);
            builder = builder.field_attribute(format!(".bailiwick.v1.{field}"), attribute);
        }
    }
    builder.compile_fds(public)?;
    for file in WITH_SERVICES {
        share_unary_servers(&out.join(file))?;
    }
    Ok(copy_changed_files(out, Path::new("src/generated"))?)
}

/// Leads each unary method of the servers through `serve_unary`, so that tonic's framing is compiled once for all.
fn share_unary_servers(file: &Path) -> Result<(), Box<dyn std::error::Error>> {
    const TYPED_CODEC: &str = "tonic_prost::ProstCodec::default()";
    const TYPED_CALL: &str = "grpc.unary(method, req)";
    let typed = std::fs::read_to_string(file)?;
    let (methods, end) = typed.rsplit_once(TYPED_CALL).ok_or("tonic generates another call")?;
    let mut shared = String::new();
    for method in methods.split(TYPED_CALL) {
        let (before, after) =
            method.rsplit_once(TYPED_CODEC).ok_or("tonic generates another codec")?;
        shared.extend([before, "crate::bytes_codec::BytesCodec", after]);
        shared.push_str("crate::unary_server::serve_unary(&mut grpc, method, req)");
    }
    Ok(std::fs::write(file, shared + end)?)
}

/// Leaves equal files alone. A newer time would make cargo build most of the workspace again.
fn copy_changed_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for file in std::fs::read_dir(from)? {
        let file = file?;
        let content = std::fs::read(file.path())?;
        let target = to.join(file.file_name());
        if std::fs::read(&target).ok().as_ref() != Some(&content) {
            std::fs::write(target, content)?;
        }
    }
    std::fs::remove_dir_all(from)
}

/// Returns the attribute by which serde reads and writes a field. `reader` is the usual one for its type.
fn choose_serde_attribute(message: &str, field: &str, reader: &str) -> String {
    let (reader, more) = match (message, field) {
        ("Item", "attributes") => return "#[serde(skip)]".to_owned(),
        ("Item", "typed_attributes") => (reader, r#", rename = "attributes""#),
        ("Filter", "attributes") | (_, "sku_details") => ("read_message_map", ""),
        ("AttributeCondition", "any" | "all" | "not") => ("read_texts_or_numbers", ""),
        (_, "hide" | "candidates" | "private_attributes")
        | ("PatchItemRequest", "category" | "barred_in" | "sensitive" | "skus" | "former_ids") => {
            ("read_present_list", r#", serialize_with = "crate::json_field::write_present_list""#)
        }
        _ => (reader, ""),
    };
    format!(r#"#[serde(deserialize_with = "crate::json_field::{reader}"{more})]"#)
}
