package namespace

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
)

const (
	mark = "~t"
	// Length is the length of every namespace but "".
	Length = len(mark) + 12 + 1
)

// ForPrefixes returns the namespace of all tokens with these stream prefixes. It does not depend on
// a token's secret or name, so a producer keeps its sequence when its token is rotated.
func ForPrefixes(sorted []string) string {
	if len(sorted) == 0 {
		return ""
	}
	var text []byte
	for _, prefix := range sorted {
		text = fmt.Appendf(text, "%d:%s", len(prefix), prefix)
	}
	sum := sha256.Sum256(text)
	return mark + base64.RawURLEncoding.EncodeToString(sum[:9]) + "/"
}

// Split returns the namespace of a stored producer name, and the rest of the name.
func Split(producer string) (namespace, name string) {
	if len(producer) <= Length || !strings.HasPrefix(producer, mark) || producer[Length-1] != '/' {
		return "", producer
	}
	return producer[:Length], producer[Length:]
}
