package kafkaclient

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/strandline/strandline/internal/base/printable"
)

var (
	librdkafkaOnlyLine = regexp.MustCompile(`(?m)^\s*(sasl\.(username|password|mechanisms|oauthbearer\.method)|ssl\.(ca|key|certificate)\.(location|pem))\s*=`)
	javaOnlyLine       = regexp.MustCompile(`(?m)^\s*(sasl\.jaas\.config|ssl\.truststore\.)`)
	credentialLine     = regexp.MustCompile(`(?m)^[ \t]*[\w.]+\.(username|password|secret)[ \t]*=.*`)
	lineEndings        = strings.NewReplacer("\r\n", "\n", "\r", "\n")
)

// decodeClientFile returns text in Java's syntax, with the values that the file's own client reads.
// Java reads ISO 8859-1, while librdkafka's tools read UTF-8 and have no escapes. A byte order mark overrides both encodings.
func decodeClientFile(data []byte) string {
	decoded := withoutBOM(data)
	text := lineEndings.Replace(string(decoded))
	forLibrdkafka := librdkafkaOnlyLine.MatchString(text) && !javaOnlyLine.MatchString(text)
	if forLibrdkafka {
		text = credentialLine.ReplaceAllStringFunc(text, strings.NewReplacer(`\`, `\\`).Replace)
	}
	if hasBOM := !bytes.Equal(data, decoded); (hasBOM || forLibrdkafka) && utf8.ValidString(text) {
		return text
	}
	return fromLatin1([]byte(text))
}

// withoutBOM converts text with a byte order mark to UTF-8, and leaves other data unchanged.
func withoutBOM(data []byte) []byte {
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return data
	}
	return decoded
}

func fromLatin1(data []byte) string {
	var text strings.Builder
	for _, b := range data {
		text.WriteRune(rune(b))
	}
	return text.String()
}

// misreadUTF8 matches the start of a UTF-8 sequence that was decoded as ISO 8859-1.
var misreadUTF8 = regexp.MustCompile(`[\x{c2}-\x{f4}][\x{80}-\x{bf}]`)

// encodingAdvice returns a sentence to append to an error, if a password or path may have been misread.
func encodingAdvice(s Properties) string {
	for _, key := range s.setKeys() {
		if ConnectionKey.MatchString(key) && misreadUTF8.MatchString(s[key]) {
			return fmt.Sprintf(`. %s looks like UTF-8, but Java properties are ISO 8859-1; write its non-ASCII characters as \uXXXX`, printable.Name(key))
		}
	}
	return ""
}
