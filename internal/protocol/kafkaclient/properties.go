package kafkaclient

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/magiconair/properties"
)

// Properties are Java properties. Errors name their keys and not their values, which can be secret.
type Properties map[string]string

func ParseProperties(text []byte) (Properties, error) {
	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	// The library does not continue a line across CRLF.
	loaded, err := loader.LoadBytes(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
	if err != nil {
		line := regexp.MustCompile(`\d+`).FindString(err.Error()) // the rest can quote the file
		return nil, fmt.Errorf("invalid syntax near line %s; check its backslashes", line)
	}
	s := loaded.Map()
	for key, value := range s {
		s[key] = strings.TrimSpace(value)
	}
	return s, nil
}

// Under returns the settings with these prefixes, which it removes. Later prefixes override earlier ones.
func (s Properties) Under(prefixes ...string) Properties {
	found := Properties{}
	for _, prefix := range prefixes {
		for key, value := range s {
			if name, ok := strings.CutPrefix(key, prefix); ok {
				found[name] = value
			}
		}
	}
	return found
}

func (s Properties) List(key string) (items []string) {
	for item := range strings.SplitSeq(s[key], ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// ProviderVariable matches a reference to one of Kafka's config providers.
var ProviderVariable = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)
