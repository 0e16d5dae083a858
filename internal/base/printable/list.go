package printable

import (
	"strconv"
	"strings"
)

// List quotes each name, and separates them with commas.
func List(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, ", ")
}
