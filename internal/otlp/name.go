package otlp

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode/utf8"

	"github.com/strandline/strandline/segment"
)

const (
	// mappedPrefix begins the names of streams whose attribute is no legal name.
	mappedPrefix = "otlp:"
	// mappedText is how much of such an attribute the name shows.
	mappedText = 150
	// mappedHash is how many bytes of its hash the name shows.
	mappedHash = 8
	// missingValue replaces an attribute that a record lacks, if it has another of the template's.
	missingValue = "unknown"
)

// StreamName is the stream of an attribute's value. A legal name stays as it is. Any other
// becomes otlp:TEXT:HASH, so that different values have different streams; the value itself
// stands in each row, so nothing is lost by it. The empty value has none: "".
func StreamName(value string) string { return nameUnder("", value) }

// nameUnder is StreamName after a prefix. The result is invalid if the prefix leaves no room for a hash.
func nameUnder(prefix, value string) string {
	if value == "" || segment.CheckStream(prefix+value) == nil {
		return prefix + value
	}
	room := segment.MaxStreamName - len(prefix) - len(mappedPrefix+":") - hex.EncodedLen(mappedHash)
	limit := min(max(room, 0), mappedText)
	sum := sha256.Sum256([]byte(value))
	text := strings.ToValidUTF8(value, "\uFFFD")
	if len(text) > limit {
		text = text[:limit]
		for !utf8.ValidString(text) {
			text = text[:len(text)-1]
		}
	}
	return prefix + mappedPrefix + text + ":" + hex.EncodeToString(sum[:mappedHash])
}
