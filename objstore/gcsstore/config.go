package gcsstore

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const googleEndpoint = "https://storage.googleapis.com"

// Config says which bucket to open and how to reach it.
type Config struct {
	Bucket string
	Prefix string // of all keys
	// Endpoint replaces https://storage.googleapis.com. An http:// endpoint is an emulator: no
	// credentials are looked up or sent.
	Endpoint string
	CAFile   string // PEM certificates to trust in addition to the system's
	// Credentials, if set, replaces application default credentials. It must return an OAuth 2.0
	// access token as the SessionToken, and no keys.
	Credentials objstore.CredentialSource
}

var bucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$`)

// ParseURL reads gs://BUCKET/PREFIX?endpoint=URL&ca=FILE.
func ParseURL(raw string) (Config, error) {
	var cfg Config
	form := s3wire.URLForm{Scheme: "gs", Want: "want gs://BUCKET/PREFIX", Keys: "the file that " + credentialsVariable + " names"}
	u, err := s3wire.ParseURL(raw, form, cfg.option)
	if err != nil {
		return Config{}, err
	}
	cfg.Bucket, cfg.Prefix = u.Host, strings.Trim(u.Path, "/")
	_, err = cfg.validSpace()
	return cfg, err
}

func (c *Config) option(name, value string) error {
	switch name {
	case "endpoint":
		if value == "" { // an unset variable must not select Google instead of an emulator
			return errors.New("endpoint is empty: set it or remove it")
		}
		c.Endpoint = value
	case "ca":
		c.CAFile = value
	default:
		return fmt.Errorf("unknown option %q: endpoint and ca are known", name)
	}
	return nil
}

// validSpace validates the configuration and returns its part of the bucket.
func (c Config) validSpace() (s3wire.Space, error) {
	if !bucketName.MatchString(c.Bucket) {
		return s3wire.Space{}, fmt.Errorf("%q is not a valid bucket name: %s", c.Bucket, s3wire.HintBucket)
	}
	if !isOrigin(c.endpoint()) { // not printed, because it may hold a password
		return s3wire.Space{}, errors.New("endpoint: want https://HOST[:PORT], or http://HOST[:PORT] for an emulator")
	}
	return s3wire.NewSpace(c.Bucket, c.Prefix)
}

func isOrigin(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil || u.Hostname() == "" {
		return false
	}
	return endpoint == "https://"+u.Host || endpoint == "http://"+u.Host
}

func (c Config) endpoint() string { return strings.TrimSuffix(cmp.Or(c.Endpoint, googleEndpoint), "/") }

func (c Config) isEmulator() bool { return strings.HasPrefix(c.Endpoint, "http://") }
