package kafkaclient

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
)

// variableParts matches ${provider:key} and ${provider:path:key}.
var variableParts = regexp.MustCompile(`\$\{([\w.-]+):(?:([^}:]*):)?([^}]*)\}`)

// resolveVariables replaces the references to config providers in the connection's settings.
func resolveVariables(s Properties) error {
	for _, key := range s.setKeys() {
		if !ConnectionKey.MatchString(key) {
			continue
		}
		var failed error
		s[key] = strings.TrimSpace(variableParts.ReplaceAllStringFunc(s[key], func(variable string) string {
			m := variableParts.FindStringSubmatch(variable)
			value, err := provide(s, m[1], m[2], m[3])
			failed = cmp.Or(failed, err)
			return value
		}))
		if failed != nil {
			return fmt.Errorf("%s uses a config provider: %w", printable.Name(key), failed)
		}
	}
	return nil
}

func provide(s Properties, provider, path, name string) (string, error) {
	if !slices.Contains(s.List("config.providers"), provider) {
		return "", errors.New("config.providers does not list it; add it, or write the value in the file")
	}
	prefix := "config.providers." + provider + "."
	if err := allowOnly(s, prefix, "class"); err != nil {
		return "", err
	}
	switch strings.TrimPrefix(s[prefix+"class"], "org.apache.kafka.common.config.provider.") {
	case "EnvVarConfigProvider", "io.strimzi.kafka.EnvVarConfigProvider":
		if value, set := os.LookupEnv(name); set {
			return value, nil
		}
		return "", errors.New("its environment variable is not set; export it")
	case "DirectoryConfigProvider":
		text, err := readFile(filepath.Join(path, name))
		if err != nil {
			return "", fmt.Errorf("%w; check the path", err)
		}
		return string(text), nil
	case "FileConfigProvider":
		return propertyInFile(path, name)
	default:
		return "", fmt.Errorf("%sclass must be Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider", prefix)
	}
}

func propertyInFile(path, name string) (string, error) {
	text, err := readFile(path)
	if err != nil {
		return "", fmt.Errorf("%w; check the path", err)
	}
	s, err := ParseProperties(text)
	if value, set := s[name]; set || err != nil {
		return value, err
	}
	return "", errors.New("its file lacks that key; add it")
}
