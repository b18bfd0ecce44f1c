//! How providers of buckets differ: where the bucket's name stands, whether checksums are sent, who gives credentials.

use std::str::FromStr;

use url::Url;

use crate::{BucketConfig, BucketError};

/// Where the bucket's name stands in a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Addressing {
    /// In the host name for providers that require it, otherwise in the path.
    #[default]
    Auto,
    /// `https://s3.example.com/bucket/object`.
    Path,
    /// `https://bucket.s3.example.com/object`.
    Virtual,
    /// `https://files.example.com/object`: the endpoint is a domain that is bound to the bucket.
    Domain,
}

/// Whether writes carry a SHA-256 checksum, which buckets with Object Lock require and a few servers refuse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SendChecksum {
    /// From the first write on that is refused without one.
    #[default]
    Auto,
    Always,
    Never,
}

/// A role of the machine, for which its cloud hands out credentials that expire and are renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstanceRole {
    /// EC2 instance profiles, ECS tasks, EKS pods and web identities (IRSA).
    Aws,
    /// RAM roles of ECS instances.
    Alibaba,
    /// CAM roles of CVM instances.
    Tencent,
}

impl FromStr for Addressing {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Addressing, &'static str> {
        match text.to_ascii_lowercase().as_str() {
            "" | "auto" => Ok(Addressing::Auto),
            "path" => Ok(Addressing::Path),
            "virtual" => Ok(Addressing::Virtual),
            "domain" => Ok(Addressing::Domain),
            _ => Err("auto, path, virtual, domain"),
        }
    }
}

impl FromStr for SendChecksum {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<SendChecksum, &'static str> {
        match text.to_ascii_lowercase().as_str() {
            "" | "auto" => Ok(SendChecksum::Auto),
            "sha256" => Ok(SendChecksum::Always),
            "none" => Ok(SendChecksum::Never),
            _ => Err("auto, sha256, none"),
        }
    }
}

impl FromStr for InstanceRole {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<InstanceRole, &'static str> {
        match text.to_ascii_lowercase().as_str() {
            "aws" => Ok(InstanceRole::Aws),
            "alibaba" => Ok(InstanceRole::Alibaba),
            "tencent" => Ok(InstanceRole::Tencent),
            _ => Err("aws, alibaba, tencent"),
        }
    }
}

/// The checked settings of a [`BucketConfig`].
#[derive(Clone, Copy, Debug)]
pub struct BucketSettings {
    pub addressing: Addressing,
    pub checksum: SendChecksum,
    pub instance_role: Option<InstanceRole>,
}

impl BucketSettings {
    pub fn parse(config: &BucketConfig) -> Result<BucketSettings, BucketError> {
        fn read<T: FromStr<Err = &'static str>>(key: &'static str, value: &str) -> Result<T, BucketError> {
            value.trim().parse().map_err(|choices| BucketError::Setting { key, value: value.to_owned(), choices })
        }
        let role = &config.instance_role;
        let addressing = read("addressing", &config.addressing)?;
        if addressing == Addressing::Domain && config.endpoint.is_empty() {
            let choices = "auto, path, virtual (domain requires an endpoint)";
            return Err(BucketError::Setting { key: "addressing", value: config.addressing.clone(), choices });
        }
        Ok(BucketSettings {
            addressing,
            checksum: read("checksum", &config.checksum)?,
            instance_role: (!role.is_empty()).then(|| read("instance_role", role)).transpose()?,
        })
    }
}

/// Providers that refuse requests with the bucket's name in the path: Alibaba's OSS, and Tencent's COS for buckets made
/// since 2024.
const VIRTUAL_ONLY: [&str; 4] = [".aliyuncs.com", ".aliyuncs-internal.com", ".myqcloud.com", ".tencentcos.cn"];

/// AWS China has a domain of its own, which the library does not know.
pub fn aws_china_endpoint(service: &str, region: &str) -> Option<String> {
    region.starts_with("cn-").then(|| format!("https://{service}.{region}.amazonaws.com.cn"))
}

/// The endpoint with the bucket's name in its host; none: the name goes into the path.
pub fn virtual_endpoint(endpoint: &str, bucket: &str, addressing: Addressing) -> Option<String> {
    let url = Url::parse(endpoint).ok()?;
    let host = url.host_str()?;
    let is_inside =
        addressing == Addressing::Domain || host.strip_prefix(bucket).is_some_and(|rest| rest.starts_with('.'));
    let is_virtual = match addressing {
        Addressing::Path => false,
        Addressing::Virtual | Addressing::Domain => true,
        Addressing::Auto => VIRTUAL_ONLY.iter().any(|ending| host.ends_with(ending)),
    };
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let named = if is_inside { host.to_owned() } else { format!("{bucket}.{host}") };
    is_virtual.then(|| format!("{}://{named}{port}{}", url.scheme(), url.path().trim_end_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_stands_where_its_provider_wants_it() {
        use Addressing::{Auto, Path, Virtual};
        let oss = "https://s3.oss-cn-hangzhou.aliyuncs.com";
        let named = Some("https://logs.s3.oss-cn-hangzhou.aliyuncs.com".to_owned());
        assert_eq!(virtual_endpoint(oss, "logs", Auto), named);
        assert_eq!(virtual_endpoint("https://logs.s3.oss-cn-hangzhou.aliyuncs.com/", "logs", Auto), named);
        assert_eq!(virtual_endpoint(oss, "logs", Path), None);
        let cos = virtual_endpoint("https://cos.ap-beijing.myqcloud.com", "logs-125", Auto);
        assert_eq!(cos.as_deref(), Some("https://logs-125.cos.ap-beijing.myqcloud.com"));
        assert_eq!(virtual_endpoint("https://s3.example.com", "logs", Auto), None);
        assert_eq!(virtual_endpoint("https://logstore.example.com", "logs", Auto), None);
        assert_eq!(
            virtual_endpoint("https://backup.example.com", "backup", Auto),
            None,
            "a server named as its bucket"
        );
        let bound = "https://files.example.com";
        assert_eq!(virtual_endpoint(bound, "logs", Addressing::Domain).as_deref(), Some(bound));
        let port = virtual_endpoint("http://s3.example.com:9000/", "logs", Virtual);
        assert_eq!(port.as_deref(), Some("http://logs.s3.example.com:9000"));
    }

    #[test]
    fn settings_are_checked_before_a_request_is_sent() {
        let refused = |config| BucketSettings::parse(&config).unwrap_err().to_string();
        let config = BucketConfig { addressing: "virtaul".into(), ..BucketConfig::default() };
        assert_eq!(
            refused(config),
            "cluster.backup_s3.addressing: \"virtaul\" is not one of auto, path, virtual, domain"
        );
        let config = BucketConfig { instance_role: "gcp".into(), ..BucketConfig::default() };
        assert!(refused(config).ends_with("is not one of aws, alibaba, tencent"));
        let config = BucketConfig { checksum: "SHA256".into(), instance_role: "AWS".into(), ..BucketConfig::default() };
        let settings = BucketSettings::parse(&config).unwrap();
        assert_eq!((settings.checksum, settings.instance_role), (SendChecksum::Always, Some(InstanceRole::Aws)));
    }
}
