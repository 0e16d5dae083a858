package objstore

import (
	"fmt"
	"strings"
)

// KeyMatcher reports whether a key that must be kept can have this prefix and suffix.
type KeyMatcher func(prefix, suffix string) bool

// RulesTaking describes the lifecycle rules that can delete or archive a key that must be kept, or
// returns "". marked describes those that can do so only after another program has marked the object.
func (s Settings) RulesTaking(kept KeyMatcher) (rules, marked string) {
	var direct, afterMark []string
	for _, e := range s.Expiry {
		if !kept(e.Prefix, e.Suffix) {
			continue
		}
		text := fmt.Sprintf("rule %q: %s under %q", e.Rule, e.Action, e.Prefix)
		if e.NeedsMark {
			afterMark = append(afterMark, text)
		} else {
			direct = append(direct, text)
		}
	}
	return strings.Join(direct, ", "), strings.Join(afterMark, ", ")
}
