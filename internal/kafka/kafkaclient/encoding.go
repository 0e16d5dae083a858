package kafkaclient

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/textfile"
)

var (
	librdkafkaOnlyLine = regexp.MustCompile(`(?m)^\s*(sasl\.(username|password|mechanisms|oauthbearer\.method)|ssl\.(ca|key|certificate)\.(location|pem))\s*=`)
	javaOnlyLine       = regexp.MustCompile(`(?m)^\s*(sasl\.jaas\.config|ssl\.truststore\.)`)
	credentialLine     = regexp.MustCompile(`(?m)^[ \t]*[\w.]+\.(username|password|secret)[ \t]*=.*`)
)

// parseClientText also accepts the files of librdkafka's tools, in which a backslash is no escape.
func parseClientText(data []byte) (Properties, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	if librdkafkaOnlyLine.MatchString(text) && !javaOnlyLine.MatchString(text) {
		text = credentialLine.ReplaceAllStringFunc(text, strings.NewReplacer(`\`, `\\`).Replace)
	}
	return parseText(text)
}

// encodingAdvice returns a sentence to append to an error, if Java may read a password or path differently.
func encodingAdvice(s Properties) string {
	for _, key := range s.setKeys() {
		isASCII := utf8.RuneCountInString(s[key]) == len(s[key])
		if ConnectionKey.MatchString(key) && !isASCII {
			return fmt.Sprintf(`. %s was read as UTF-8, but Java reads ISO 8859-1; write its non-ASCII characters as \uXXXX`, printable.Name(key))
		}
	}
	return ""
}
