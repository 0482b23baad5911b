//! Validates manifests against the JSON schema, as editors do.

use boon::{Compiler, SchemaIndex, Schemas};
use ring_api::manifest::schema;

pub(crate) struct Schema {
    schemas: Schemas,
    manifest: SchemaIndex,
}

impl Schema {
    pub(crate) fn new() -> Self {
        let (mut schemas, mut compiler) = (Schemas::new(), Compiler::new());
        compiler.add_resource("manifest.schema.json", schema()).unwrap();
        let manifest = compiler.compile("manifest.schema.json", &mut schemas).unwrap();
        Self { schemas, manifest }
    }

    /// The errors in a YAML text with any number of documents.
    pub(crate) fn errors(&self, text: &str) -> Vec<String> {
        let options = serde_yaml::options! { strict_booleans: true };
        let documents: Vec<serde_json::Value> =
            serde_yaml::from_multiple_with_options(text, options).unwrap_or_else(|error| panic!("{text}: {error}"));
        let documents = documents.iter().filter(|document| !document.is_null());
        documents
            .filter_map(|document| self.schemas.validate(document, self.manifest).err().map(|error| error.to_string()))
            .collect()
    }
}
