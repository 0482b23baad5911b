//! One page of a list of objects.

use percent_encoding::percent_decode_str;

use super::xml::Document;

pub(super) const ROOT: &str = "ListBucketResult";

/// Has base names.
#[derive(Debug, PartialEq)]
pub(super) struct Page {
    pub(super) files: Vec<(String, u64)>,
    pub(super) folders: Vec<String>,
    /// The token of the next page.
    pub(super) next: Option<String>,
}

impl Page {
    /// `None` for an incomplete list. With a partial list of snapshots, a prune would delete needed data.
    pub(super) fn read(document: &Document<'_>) -> Option<Self> {
        let is_encoded = document.first("EncodingType") == "url";
        let name = |key: &str| {
            let key =
                if is_encoded { percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into() } else { key.to_owned() };
            key.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned()
        };
        let mut files = Vec::new();
        for entry in document.groups("Contents") {
            let field = |path| entry.iter().find(|field| field.0 == path).map(|field| field.1.as_str());
            // Some servers omit the size of an empty object.
            files.push((name(field("Contents/Key")?), field("Contents/Size").map_or(Ok(0), |size| size.trim().parse()).ok()?));
        }
        let next = match (document.first("IsTruncated"), document.first("NextContinuationToken")) {
            ("false", _) | ("", "") => None,
            (_, "") => return None,
            (_, token) => Some(token.to_owned()),
        };
        let folders = document.all("CommonPrefixes/Prefix").map(name).collect();
        (document.root == ROOT && document.is_complete).then_some(Self { files, folders, next })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRIES: &str = "<Prefix/><EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>
        <NextContinuationToken>a&amp;&#x62;&#99;</NextContinuationToken><Contents><Key>d/</Key></Contents>
        <Contents> <Size>7</Size> <Owner><ID>1</ID></Owner> <Key>d%2Fa+b%2B</Key> </Contents>
        <CommonPrefixes><Prefix>d/e/</Prefix></CommonPrefixes>";

    fn read(text: &str) -> Option<Page> {
        Page::read(&Document::parse(text.as_bytes()))
    }

    #[test]
    fn the_namespace_does_not_count() {
        let files = vec![("d".into(), 0), ("a b+".into(), 7)];
        let expected = Some(Page { files, folders: vec!["e".into()], next: Some("a&bc".into()) });
        for namespace in
            ["", "xmlns='http://doc.s3.amazonaws.com/2006-03-01'", "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""]
        {
            assert_eq!(read(&format!("<?xml version='1.0'?>\n<{ROOT} {namespace}>{ENTRIES}</{ROOT}>")), expected);
        }
        assert_eq!(read(&format!("<s3:{ROOT} xmlns:s3='other'>{ENTRIES}</s3:{ROOT}>")), expected);
    }

    #[test]
    fn other_and_partial_documents_are_no_list() {
        let partial =
            [ENTRIES, "<Contents>", "<IsTruncated>true</IsTruncated></ListBucketResult>", "<Contents/></ListBucketResult>"];
        let others = ["", "text", "<html></html>", "<ListAllMyBucketsResult/>"].map(String::from);
        for text in partial.map(|rest| format!("<{ROOT}>{rest}")).iter().chain(&others) {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
