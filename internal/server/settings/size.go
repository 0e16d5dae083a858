package settings

import (
	"errors"
	"regexp"
	"strings"

	"github.com/dustin/go-humanize"
)

const maxSize = 1 << 62

var (
	thousands      = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+([^0-9,][^,]*)?$`)
	fractionOfByte = regexp.MustCompile(`\.[0-9]*[1-9][0-9]*\s*[bB]?\s*$`)
)

// ParseSize reads a size such as 64MiB. It refuses the forms that would be read as another amount,
// because 0 often removes a limit.
func ParseSize(text string) (int64, error) {
	n, err := humanize.ParseBytes(text)
	switch {
	case err != nil || n > maxSize:
		return 0, errors.New("not a size; use a value like 64MiB")
	case strings.Contains(text, ",") && !thousands.MatchString(text):
		return 0, errors.New("a comma can only separate thousands; use a decimal point, as in 1.5GiB")
	case fractionOfByte.MatchString(text) || n == 0 && strings.ContainsAny(text, "123456789"):
		return 0, errors.New("not a whole number of bytes; use a unit, as in 0.5GiB")
	}
	return int64(n), nil
}
