package store

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"gopkg.in/ini.v1"

	"pim-ssh/broker/lib/bounded"
)

// settings say how to reach a bucket.
type settings struct {
	keys     credentials.Credentials
	process  *credentialProcess // if nil, the static credentials in the keys field are used
	region   string
	endpoint string // empty for Amazon S3
	caBundle string // a file name; if empty, the system's CAs are used
}

// readSettings reads each setting from its environment variable, or else from the AWS profile.
func readSettings(getenv func(string) string) (settings, error) {
	name := cmp.Or(getenv("AWS_PROFILE"), "default")
	profile, err := readProfile(getenv, name)
	s := settings{
		keys: credentials.Credentials{AccessKeyID: getenv("AWS_ACCESS_KEY_ID"),
			SecretAccessKey: getenv("AWS_SECRET_ACCESS_KEY"), SessionToken: getenv("AWS_SESSION_TOKEN")},
		region:   cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), profile["region"], "us-east-1"),
		endpoint: cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), profile["endpoint_url"]),
		caBundle: cmp.Or(getenv("AWS_CA_BUNDLE"), profile["ca_bundle"]),
	}

	if s.keys.AccessKeyID == "" {
		s.keys = credentials.Credentials{AccessKeyID: profile["aws_access_key_id"],
			SecretAccessKey: profile["aws_secret_access_key"], SessionToken: profile["aws_session_token"]}
	}
	if command := profile["credential_process"]; s.keys.AccessKeyID == "" && command != "" {
		s.process = &credentialProcess{command: command}
	}

	switch {
	case err != nil:
	case s.process == nil && (s.keys.AccessKeyID == "" || s.keys.SecretAccessKey == ""):
		err = fmt.Errorf("no credentials for the bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add "+
			"them to the profile %.40q in ~/.aws/credentials; for AWS SSO or a role, set credential_process there", name)
	case !regexp.MustCompile(`^[\w-]+$`).MatchString(s.region):
		err = fmt.Errorf("%.40q is not a region: set AWS_REGION to one such as eu-central-1", s.region)
	case s.endpoint == "" && profile["services"] != "":
		err = fmt.Errorf("the profile %.40q uses a services section, which pim-ssh does not support: set AWS_ENDPOINT_URL_S3", name)
	}
	return s, err
}

// awsSyntax is the dialect of AWS's files, which takes a value literally up to the end of its line.
var awsSyntax = ini.LoadOptions{InsensitiveKeys: true, AllowNestedValues: true, SkipUnrecognizableLines: true,
	KeyValueDelimiters: "=", IgnoreInlineComment: true, IgnoreContinuation: true, PreserveSurroundedQuote: true}

func readProfile(getenv func(string) string, name string) (map[string]string, error) {
	profile := map[string]string{}
	for _, f := range []struct{ variable, base, section string }{
		{"AWS_CONFIG_FILE", "config", "profile " + name},
		{"AWS_SHARED_CREDENTIALS_FILE", "credentials", name},
	} {
		path := getenv(f.variable)
		if home := cmp.Or(getenv("USERPROFILE"), getenv("HOME")); path == "" && home != "" {
			path = filepath.Join(home, ".aws", f.base)
		}
		text, err := bounded.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}

		file, err := ini.LoadSources(awsSyntax, text)
		if err != nil { // it quotes the line, which may have a secret
			return nil, fmt.Errorf("%s is not a valid INI file: look for an unclosed bracket or quote, or a setting without a name", path)
		}
		for _, section := range file.Sections() {
			heading, _, _ := strings.Cut(section.Name(), "]") // the library reads on to a bracket in a comment
			heading = strings.Join(strings.Fields(heading), " ")
			if heading == f.section || (heading == name && name == "default") {
				maps.Copy(profile, section.KeysHash())
			}
		}
	}
	return profile, nil
}

// addressOf returns a bucket's URL. At Amazon, the bucket's name goes into the host name, unless it contains a dot,
// which Amazon's TLS certificate would not cover. In all other cases it goes into the path.
func (s settings) addressOf(bucket string) (url.URL, error) {
	if s.endpoint == "" {
		host := "s3." + s.region + ".amazonaws.com"
		if strings.Contains(bucket, ".") {
			return url.URL{Scheme: "https", Host: host, Path: "/" + bucket}, nil
		}
		return url.URL{Scheme: "https", Host: bucket + "." + host}, nil
	}
	u, err := url.Parse(s.endpoint)
	if err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" || u.User != nil {
		return url.URL{}, errors.New("the bucket's endpoint is not a valid URL: set AWS_ENDPOINT_URL_S3 to https://HOST")
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimSuffix(u.Path, "/") + "/" + bucket}, nil
}

func (s settings) newClient() (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableCompression = true
	transport.MaxIdleConnsPerHost = 16
	transport.ResponseHeaderTimeout = time.Minute

	if s.caBundle != "" {
		text, err := bounded.ReadFile(s.caBundle)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s contains no certificate", s.caBundle)
		}
	}

	return &http.Client{Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}
