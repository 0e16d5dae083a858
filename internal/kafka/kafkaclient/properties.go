package kafkaclient

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magiconair/properties"

	"github.com/strandline/strandline/internal/base/textfile"
)

// Properties are Java properties. Errors name their keys and not their values, which can be secret.
type Properties map[string]string

// ParseProperties reads a file in Java's syntax. Unlike Java, it does not take it for ISO 8859-1.
func ParseProperties(data []byte) (Properties, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	return parseText(text)
}

// surrogatePair also matches an escaped backslash, so that it is not taken for the start of a pair.
var surrogatePair = regexp.MustCompile(`\\\\|\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}`)

func joinSurrogates(escape string) string {
	var high, low rune
	if _, err := fmt.Sscanf(escape, `\u%x\u%x`, &high, &low); err != nil {
		return escape
	}
	return string(utf16.DecodeRune(high, low))
}

// joinLines puts each setting on one line, and keeps the line numbers. Unlike Java, the library fails
// on an empty key, and on a line that continues in its key, across CRLF or at the end of the file.
func joinLines(text string) string {
	lines := strings.Split(text+"\n\n", "\n")
	var setting []byte
	for i, line := range lines {
		line, lines[i] = strings.TrimLeft(line, " \t\f"), ""
		if comment := len(setting) == 0 && strings.IndexAny(line, "#!") == 0; comment {
			continue
		}
		setting = append(setting, line...)
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			setting = setting[:len(setting)-1]
			continue
		}
		if hasKey := bytes.IndexAny(setting, "=:") != 0; hasKey {
			lines[i] = string(setting)
		}
		setting = setting[:0]
	}
	return strings.Join(lines, "\n")
}

func parseText(text string) (Properties, error) {
	text = surrogatePair.ReplaceAllStringFunc(joinLines(text), joinSurrogates)
	for i, line := range strings.Split(text, "\n") { // comments are gone, so they may have any encoding
		if !utf8.ValidString(line) {
			return nil, fmt.Errorf(`line %d is not UTF-8; write its non-ASCII characters as \uXXXX, which Java also reads, `+
				"or convert a copy with iconv -f ISO-8859-1 -t UTF-8", i+1)
		}
	}
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	loaded, err := loader.LoadBytes([]byte(text))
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

// List splits a value at its commas.
func (s Properties) List(key string) (items []string) {
	for item := range strings.SplitSeq(s[key], ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// only returns the settings with this prefix, which it keeps.
func (s Properties) only(prefix string) Properties {
	found := maps.Clone(s)
	maps.DeleteFunc(found, func(key, _ string) bool { return !strings.HasPrefix(key, prefix) })
	return found
}

// setKeys returns the keys that have a value, in order.
func (s Properties) setKeys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(key string) bool { return s[key] == "" })
}

// oneOf returns the key that is set among alternatives, or the first if none is.
func (s Properties) oneOf(keys ...string) (string, error) {
	found := keys[0]
	for _, key := range keys[1:] {
		switch {
		case s[key] == "":
		case s[found] == "":
			found = key
		case s[found] != s[key]:
			return found, fmt.Errorf("both %s and %s are set; remove one", found, key)
		}
	}
	return found, nil
}

// take removes these keys, and returns the first of their values.
func (s Properties) take(keys ...string) (value string) {
	for _, key := range keys {
		value = cmp.Or(value, s[key])
		delete(s, key)
	}
	return value
}

// ProviderVariable matches a reference to one of Kafka's config providers.
var ProviderVariable = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)
