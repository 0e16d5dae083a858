package settings

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/strandline/strandline/internal/base/textfile"
)

// lineSyntax matches the part of a line before its value or comment: the indentation and any dash,
// and then a key with its colon and the next character.
var lineSyntax = regexp.MustCompile(`^([\s\pZ-]*)(?:[^:#"']*:.?)?`)

// whitespaceHint names the first invisible character that YAML does not accept as a space, or returns "".
func whitespaceHint(text []byte) string {
	for i, line := range strings.Split(textfile.Normalize(string(text)), "\n") {
		match := lineSyntax.FindStringSubmatch(line)
		if strings.Contains(match[1], "\t") {
			return fmt.Sprintf("; line %d is indented with a tab: use spaces", i+1)
		}
		if name := unusualSpaceIn(match[0]); name != "" {
			return fmt.Sprintf("; line %d contains %s: use ordinary spaces", i+1, name)
		}
	}
	return ""
}

func unusualSpaceIn(text string) (name string) {
	for _, r := range text {
		switch {
		case r == '\u00a0' || r == '\u202f':
			return fmt.Sprintf("a no-break space (%U)", r)
		case r != ' ' && unicode.In(r, unicode.Zs, unicode.Cf):
			return fmt.Sprintf("an invisible character (%U)", r)
		}
	}
	return ""
}
