package settings

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"
)

// offer is a value from the environment or the file, whether or not it is effective.
type offer struct {
	flag   *pflag.Flag
	text   string
	source Source
}

func (s *Set) noteOffer(c Command, f *pflag.Flag, text string, source Source) {
	if slices.Contains(s.Running, c.Path) {
		s.offered = append(s.offered, offer{f, text, source})
	}
}

// Warnings describes the values of a running command that are valid, but dropped or probably not read
// as they were meant. args is its command line, which has been parsed. Call it after Apply.
// A warning repeats only numbers and flag names, because any other value may be a secret.
func (s *Set) Warnings(c Command, args []string) (warnings []string) {
	typed := typedValues(c.Flags, args)
	c.Flags.VisitAll(func(f *pflag.Flag) {
		texts := typed[f.Name]
		if len(texts) > 1 && !many(f) {
			last := texts[len(texts)-1]
			if slices.ContainsFunc(texts, func(text string) bool { return !sameValue(f, text, last) }) {
				warnings = append(warnings, fmt.Sprintf("--%s is repeated with different values; only the last one is used", f.Name))
			}
			texts = []string{last}
		}
		for _, text := range texts {
			if doubt := s.doubtTyped(c, f, text); doubt != "" {
				warnings = append(warnings, "--"+f.Name+" "+doubt)
			}
		}
	})
	for _, o := range s.offered {
		effective := s.Source(c.Path, o.flag.Name) == o.source
		if doubt := doubtNumber(o.flag, o.text); doubt != "" && effective {
			warnings = append(warnings, fmt.Sprintf("%s: %s %s", o.source, o.flag.Name, doubt))
		}
	}
	return warnings
}

// typedValues returns every value of each flag on a command line, without setting any.
func typedValues(flags *pflag.FlagSet, args []string) map[string][]string {
	parser := pflag.NewFlagSet("", pflag.ContinueOnError)
	parser.SetOutput(io.Discard)
	parser.AddFlagSet(flags)
	typed := map[string][]string{}
	_ = parser.ParseAll(args, func(f *pflag.Flag, text string) error { // the first parse reported any error
		typed[f.Name] = append(typed[f.Name], text)
		return nil
	})
	return typed
}

func sameValue(f *pflag.Flag, a, b string) bool {
	switch f.Value.Type() {
	case "bool":
		return parsesEqual(strconv.ParseBool, a, b)
	case "duration":
		return parsesEqual(time.ParseDuration, a, b)
	case "size":
		return parsesEqual(humanize.ParseBytes, a, b)
	}
	return a == b
}

func parsesEqual[T comparable](parse func(string) (T, error), a, b string) bool {
	x, errA := parse(a)
	y, errB := parse(b)
	return errA == nil && errB == nil && x == y
}

// doubtTyped finds the traces of an unset shell variable: an empty value, or the next flag in its place.
func (s *Set) doubtTyped(c Command, f *pflag.Flag, text string) string {
	if text == "" {
		clearsSetting := slices.ContainsFunc(s.offered, func(o offer) bool { return o.flag == f })
		hasNoTokenYet := f.Name == "after" && c.Flags.Lookup("from") != nil // the first run of a resumable read
		if clearsSetting || hasNoTokenYet || f.Name == "prefix" {           // the empty prefix matches every stream
			return ""
		}
		return "has an empty value; check for an unset shell variable, or omit the flag"
	}
	word, _, _ := strings.Cut(text, "=")
	if name, dashed := strings.CutPrefix(word, "--"); dashed && c.Flags.Lookup(name) != nil {
		return fmt.Sprintf("takes %s as its value, so that flag is not applied; check for a missing value", word)
	}
	return doubtNumber(f, text)
}

var (
	integerType = regexp.MustCompile(`^u?int(32|64)?$`)
	// octalNumber omits 00 to 07, which mean the same in decimal.
	octalNumber    = regexp.MustCompile(`^[+-]?0+[1-7][0-7]+$`)
	thousands      = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+([^0-9,][^,]*)?$`)
	fractionOfByte = regexp.MustCompile(`^[0-9]*\.[0-9]+ ?[bB]?$`)
)

// doubtNumber takes the text that gave the flag its value.
func doubtNumber(f *pflag.Flag, text string) string {
	isSize := f.Value.Type() == "size"
	switch {
	case integerType.MatchString(f.Value.Type()) && octalNumber.MatchString(text):
		return fmt.Sprintf("%s is read as octal, which is %s; remove the leading zeros for a decimal number", text, f.Value)
	case isSize && strings.Contains(text, ",") && !thousands.MatchString(text):
		return fmt.Sprintf("%s is read as %s, because commas are ignored; use a decimal point", text, f.Value)
	case isSize && fractionOfByte.MatchString(text):
		return fmt.Sprintf("%s counts bytes, and is rounded down to %s; add a unit such as GiB", text, f.Value)
	}
	return ""
}
