//! Compiles the .proto files into `proto/src/generated/`, without a system protoc. `cargo generate-proto` runs it.
//!
//! The generated code is committed, so that a build of the product needs neither this program nor its dependencies.

use std::path::Path;

use prost::Message as _;

const PUBLIC: [&str; 2] = ["proto/bailiwick/v1/api.proto", "proto/bailiwick/v1/law.proto"];
const INTERNAL: [&str; 5] = [
    "proto/bailiwick/edge/v1/edge.proto",
    "proto/bailiwick/edge/v1/operations.proto",
    "proto/bailiwick/peer/v1/peer.proto",
    "proto/bailiwick/store/v1/control.proto",
    "proto/bailiwick/store/v1/store.proto",
];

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
    let mut builder = tonic_prost_build::configure()
        .out_dir(out)
        .type_attribute(
            ".",
            "#[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]",
        )
        .type_attribute(".", "#[serde(default)]")
        .btree_map(".");
    for message in public.file.iter().flat_map(|file| &file.message_type) {
        let path = format!(".bailiwick.v1.{}", message.name());
        if is_only_in_requests(message.name()) {
            builder = builder.type_attribute(&path, "#[schemars(deny_unknown_fields)]");
        }
        for field in &message.field {
            // A map is a list of entries, which are declared inside its message.
            let is_map = field.type_name().starts_with(&format!("{path}."));
            let reader = match (field.type_name.is_some() && !is_map, field.label().as_str_name()) {
                (false, _) => "read_nullable",
                (true, "LABEL_REPEATED") => "read_messages",
                (true, _) => "read_message",
            };
            let attribute =
                format!(r#"#[serde(deserialize_with = "crate::json_field::{reader}")]"#);
            builder = builder.field_attribute(format!("{path}.{}", field.name()), attribute);
        }
    }
    builder.compile_fds(public)?;
    Ok(copy_changed_files(out, Path::new("src/generated"))?)
}

/// Leaves equal files alone. A newer time would make cargo build most of the workspace again.
fn copy_changed_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for file in std::fs::read_dir(from)? {
        let file = file?;
        let (content, target) = (std::fs::read(file.path())?, to.join(file.file_name()));
        if std::fs::read(&target).ok().as_ref() != Some(&content) {
            std::fs::write(target, content)?;
        }
    }
    std::fs::remove_dir_all(from)
}

fn is_only_in_requests(message: &str) -> bool {
    message.contains("Request") || message == "Filter"
}
