package segment

import (
	"slices"
	"strings"
)

// CanMatchLiveKey reports whether a filter, such as that of a bucket's lifecycle rule, can match an
// object that a deployment needs. It may err towards true.
func CanMatchLiveKey(prefix, suffix string) bool {
	return canBeginLiveKey(prefix) && canEndLiveKey(suffix)
}

func canBeginLiveKey(prefix string) bool {
	if strings.HasPrefix(prefix, DoctorPrefix) {
		return false
	}
	families := []string{SegPrefix, RWPrefix, MetaPrefix, TopologyPrefix, TrimsPrefix, ObjPrefix, PackPrefix}
	return slices.ContainsFunc(families, func(family string) bool {
		return strings.HasPrefix(family, prefix) || strings.HasPrefix(prefix, family)
	})
}

// canEndLiveKey relies on every key ending in at least eight hex digits, a fixed name or a witness's number.
func canEndLiveKey(suffix string) bool {
	const hexDigits = "0123456789abcdef"
	if strings.Trim(suffix[max(0, len(suffix)-8):], hexDigits) == "" {
		return true
	}
	endings := []string{stampKey, witnessKey, windowSuffix}
	if last := suffix[len(suffix)-1:]; strings.Contains(hexDigits, last) {
		endings = append(endings, furtherWitnessPrefix+last)
	}
	return slices.ContainsFunc(endings, func(ending string) bool {
		return strings.HasSuffix(ending, suffix) || strings.HasSuffix(suffix, ending)
	})
}
