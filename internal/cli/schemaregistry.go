package cli

import (
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/schemas"
	"github.com/strandline/strandline/internal/server/settings"
)

const registryHelp = "URL of the schema registry that decodes Kafka records for searches, erasures and the console; it may have USER:PASSWORD@ and ?ca=FILE"

// decodersOf takes a registry that may be nil.
func decodersOf(registry *schemas.Registry) func(onlyTopic string) httpapi.SchemaDecoder {
	return func(onlyTopic string) httpapi.SchemaDecoder { return schemas.NewDecoder(registry, onlyTopic) }
}

// registryFlag is the URL of --schema-registry.
type registryFlag string

// Set accepts anything, because the flag parser's error would repeat the value.
func (f *registryFlag) Set(text string) error {
	*f = registryFlag(text)
	return nil
}

func (*registryFlag) Type() string { return "string" }

// String hides the password. In an invalid URL, it hides everything that may be part of one.
func (f *registryFlag) String() string {
	text := string(*f)
	if schemas.CheckURL(text) == nil {
		return settings.Shown(text)
	}
	at := strings.LastIndex(text, "@")
	if at < 0 {
		return text
	}
	if scheme, _, _ := strings.Cut(text, "://"); scheme == "http" || scheme == "https" {
		return scheme + "://set" + text[at:]
	}
	return "set" + text[at:]
}

func (f *registryFlag) validate() error {
	if *f == "" {
		return nil
	}
	if err := schemas.CheckURL(string(*f)); err != nil {
		return fmt.Errorf("--schema-registry: %w", err)
	}
	return nil
}

// open returns nil if the flag is not set.
func (f *registryFlag) open() (*schemas.Registry, error) {
	if *f == "" {
		return nil, nil
	}
	registry, err := schemas.Open(string(*f))
	if err != nil {
		return nil, usage("--schema-registry: %v", err)
	}
	return registry, nil
}

// checkRegistryCA leaves an invalid URL to validate.
func checkRegistryCA(address string) (err error) {
	if schemas.CheckURL(address) == nil {
		_, err = schemas.Open(address)
	}
	return err
}
