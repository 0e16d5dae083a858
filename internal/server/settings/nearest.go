package settings

import (
	"fmt"

	"github.com/agnivade/levenshtein"
)

// maxDistance is how many letters a typo may be away from what was meant.
const maxDistance = 3

// nearest is the known name with the fewest edits from name, if it is near at all.
func nearest(name string, known []string) (string, bool) {
	best, at := "", maxDistance+1
	for _, k := range known {
		if d := levenshtein.ComputeDistance(name, k); d < at || d == at && k < best {
			best, at = k, d
		}
	}
	return best, at <= maxDistance && at < len(name)
}

// meant ends a refusal with what was probably meant.
func meant(name string, known []string) string {
	if k, ok := nearest(name, known); ok {
		return fmt.Sprintf("; did you mean %s?", k)
	}
	return "; strandline config lists all settings"
}
