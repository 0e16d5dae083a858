package httpapi

import (
	"fmt"
	"net/http"
	"strings"
)

// conditionOf returns an append's expected last position, or "" if it is unconditional. The
// writer validates the position.
func conditionOf(r *http.Request) (string, error) {
	given := r.URL.Query()["if_last"]
	for _, tag := range r.Header.Values("If-Match") {
		given = append(given, strings.Trim(tag, `"`))
	}
	switch {
	case len(given) == 0:
		return "", nil
	case r.PathValue("stream") == "":
		return "", fmt.Errorf(`%w: If-Match applies to one stream; put "if_last" in each stream's header line`, errBadRequest)
	case len(given) > 1 || given[0] == "":
		return "", fmt.Errorf("%w: give one position, in either if_last or If-Match; use none for an empty stream", errBadRequest)
	}
	return given[0], nil
}
