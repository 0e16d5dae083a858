package kafkaclient

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
)

// Load reads a file of Kafka client properties, written for Java's client or for librdkafka. Its errors name the file.
func Load(path string) (Connection, error) { return LoadWith(path, nil) }

// LoadWith is Load with settings that supply or override those of the file.
func LoadWith(path string, overrides Properties) (Connection, error) {
	text, err := readFile(path)
	if err != nil {
		return Connection{}, fmt.Errorf("%s: %w; give the path of a Kafka client properties file", printable.Name(path), err)
	}
	c, err := parseClientFile(text, overrides)
	if err != nil {
		return Connection{}, fmt.Errorf("%s: %w", printable.Name(path), err)
	}
	c.file = printable.Name(path)
	return c, nil
}

func parseClientFile(text []byte, overrides Properties) (Connection, error) {
	s, err := parseClientText(text)
	if err != nil {
		return Connection{}, err
	}
	maps.Copy(s, overrides)
	if err := cmp.Or(resolveVariables(s), refuseIgnoredSecurity(s)); err != nil {
		return Connection{}, err
	}
	c, err := NewConnection(s)
	if err != nil {
		return Connection{}, fmt.Errorf("%w%s", err, encodingAdvice(s))
	}
	c.encodingAdvice = encodingAdvice(s)
	if verify, err := strconv.ParseBool(s["enable.ssl.certificate.verification"]); err == nil && !verify && c.TLS != nil {
		c.TLS.InsecureSkipVerify = true
	}
	return c, nil
}

// clientPrefix matches the prefixes with which frameworks pass settings on to their clients.
var clientPrefix = regexp.MustCompile(`^((spring|kafka|properties|admin|consumer|producer)\.)+`)

// refuseIgnoredSecurity reports the security settings that a Kafka client would overlook.
func refuseIgnoredSecurity(s Properties) error {
	separators := strings.NewReplacer("_", ".", "-", ".")
	for _, key := range s.setKeys() {
		plain := clientPrefix.ReplaceAllString(separators.Replace(strings.ToLower(key)), "")
		if _, set := s[plain]; !set && ConnectionKey.MatchString(plain) {
			return fmt.Errorf("%s would have no effect; write it as %s", printable.Name(key), printable.Name(plain))
		}
	}
	for _, key := range s.setKeys() {
		needsProtocol := strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.")
		if needsProtocol && s["security.protocol"] == "" && !irrelevantKey.MatchString(key) {
			return fmt.Errorf("%s has no effect without security.protocol; set that to SSL, SASL_SSL, SASL_PLAINTEXT or PLAINTEXT", printable.Name(key))
		}
	}
	return nil
}

const maxFileBytes = 16 << 20

// readFile omits the path from its errors, in case it is a secret in the wrong setting.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err)
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("the file is larger than %s", printable.Bytes(maxFileBytes))
	}
	return data, cmp.Or(errors.Unwrap(err), err)
}
