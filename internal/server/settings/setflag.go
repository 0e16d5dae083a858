package settings

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/spf13/pflag"
)

// many says that a flag may be given more than once.
func many(f *pflag.Flag) bool {
	_, is := f.Value.(pflag.SliceValue)
	return is
}

// set leaves the default where the text is none: pflag leaves a zero, which would be
// complained about once more.
func set(flags *pflag.FlagSet, name, text string) error {
	err := flags.Set(name, text)
	if err == nil {
		return nil
	}
	if f := flags.Lookup(name); !many(f) {
		_ = f.Value.Set(f.DefValue) // it was one at the registration
	}
	return bare(err)
}

// bare is pflag's error without its talk of the command line, and what to write instead.
func bare(err error) error {
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) || invalid.Unwrap() == nil {
		return err
	}
	if errors.Is(err, strconv.ErrRange) {
		return fmt.Errorf("%q: the number is out of range", invalid.GetValue())
	}
	switch kind := invalid.GetFlag().Value.Type(); kind {
	case "bool":
		return fmt.Errorf("%q: use true or false", invalid.GetValue())
	case "duration":
		return fmt.Errorf("%q: %s", invalid.GetValue(), DurationHint(invalid.GetValue()))
	case "float64":
		return fmt.Errorf("%q: use a number like 0.5", invalid.GetValue())
	case "intSlice", "int64Slice", "uintSlice":
		return fmt.Errorf("%q: use whole numbers separated by commas", invalid.GetValue())
	case "uint", "uint32", "uint64":
		return fmt.Errorf("%q: use a whole number of at least 0", invalid.GetValue())
	case "int", "int32", "int64":
		if !errors.Is(err, strconv.ErrSyntax) { // the flag has its own rule
			return fmt.Errorf("%q: %w", invalid.GetValue(), invalid.Unwrap())
		}
		return fmt.Errorf("%q: use a whole number", invalid.GetValue())
	default:
		return fmt.Errorf("%q: %w", invalid.GetValue(), invalid.Unwrap())
	}
}

// FlagError rewrites pflag's error for an invalid value to say what the flag accepts.
func FlagError(err error) error {
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return err
	}
	return fmt.Errorf("--%s %w", invalid.GetFlag().Name, bare(err))
}

// DurationHint suggests a replacement for an invalid duration, converting days and weeks to hours.
func DurationHint(text string) string {
	if m := regexp.MustCompile(`^([0-9.]{1,6})([dw])$`).FindStringSubmatch(text); m != nil {
		if n, err := strconv.ParseFloat(m[1], 64); err == nil {
			if m[2] == "w" {
				n *= 7
			}
			return fmt.Sprintf("the largest unit is hours, so use %.10gh", n*24)
		}
	}
	return "use a duration like 10m or 250ms"
}
