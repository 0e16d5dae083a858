package settings

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// offer is a value from the environment or the file, whether or not it is effective, and whether
// or not the command has its flag.
type offer struct {
	command, flag, text string
	source              Source
}

// offers returns a flag's values in the order of precedence.
func (s *Set) offers(c Invocation, flag string) []offer {
	return slices.DeleteFunc(slices.Clone(s.offered), func(o offer) bool { return o.command != c.Path || o.flag != flag })
}

// Offered returns the variable or file entry that has a value for a command's flag, even if the command lacks that flag.
func (s *Set) Offered(path, flag string) (_ Source, found bool) {
	offers := s.offers(Invocation{Command: Command{Path: path}}, flag)
	if len(offers) == 0 || offers[0].text == "" {
		return Source{}, false
	}
	return offers[0].source, true
}

// Findings are the problems of input that parses, but would be ignored or not read as it was meant.
// They repeat only numbers and flag names, because any other value may be a secret.
type Findings struct {
	Warnings []string
	errs     []error
}

// Add records an error if the input matters to what is deleted, kept or exposed, and otherwise a warning.
func (f *Findings) Add(matters bool, format string, args ...any) {
	if matters {
		f.errs = append(f.errs, fmt.Errorf(format, args...))
		return
	}
	f.Warnings = append(f.Warnings, fmt.Sprintf(format, args...))
}

// Err is not nil if the command must not run.
func (f *Findings) Err() error { return errors.Join(f.errs...) }

// Invocation is a command that is about to run.
type Invocation struct {
	Command
	// Line is its command line, which has been parsed.
	Line []string
	// ReadOnly means that it changes no stored data.
	ReadOnly bool
}

// review checks the values of one command.
type review struct {
	*Findings
	set     *Set
	command Invocation
}

// Review checks a command's values. Call it after Apply.
func (s *Set) Review(c Invocation) *Findings {
	r := review{&Findings{}, s, c}
	typed := typedValues(c.Flags, c.Line)
	c.Flags.VisitAll(func(f *pflag.Flag) {
		r.checkTyped(f, typed[f.Name])
		r.checkInherited(f)
	})
	r.checkDryRun()
	return r.Findings
}

func (r review) checkTyped(f *pflag.Flag, texts []string) {
	if len(texts) > 1 && !many(f) {
		last := texts[len(texts)-1]
		if slices.ContainsFunc(texts, func(text string) bool { return !sameValue(f, text, last) }) {
			r.Add(matters(r.command, f.Name), "--%s is repeated with different values; give it once", f.Name)
		}
		texts = []string{last}
	}
	for _, text := range texts {
		word, _, _ := strings.Cut(text, "=")
		name, dashed := strings.CutPrefix(word, "--")
		isNextFlag := dashed && r.command.Flags.Lookup(name) != nil && !slices.Contains(r.command.Line, "--"+f.Name+"="+text)
		switch {
		case text == "" && !r.meansEmpty(f, r.set.offers(r.command, f.Name)):
			r.Add(matters(r.command, f.Name), "--%s has an empty value; check for an unset shell variable, or omit the flag", f.Name)
		case isNextFlag:
			r.Add(true, "--%s takes %s as its value; check for a missing value, or join the two with =", f.Name, word)
		case isOctal(f, text):
			r.Add(true, "--%s %s %s", f.Name, text, octalAdvice)
		}
	}
}

func (r review) checkInherited(f *pflag.Flag) {
	offers := r.set.offers(r.command, f.Name)
	if len(offers) == 0 || r.set.Source(r.command.Path, f.Name).Kind == FromFlag {
		return
	}
	switch first := offers[0]; {
	case first.text == "" && matters(r.command, f.Name) && !r.meansEmpty(f, offers[1:]):
		r.Add(true, "%s: %s is empty; give it a value, or remove the setting", first.source, f.Name)
	case isOctal(f, first.text):
		r.Add(true, "%s: %s %s %s", first.source, f.Name, first.text, octalAdvice)
	}
}

// meansEmpty reports whether an empty value is deliberate, and not the trace of an unset variable.
func (r review) meansEmpty(f *pflag.Flag, overridden []offer) bool {
	clearsSetting := len(overridden) > 0 && !isGuard(f.Name)
	hasNoTokenYet := f.Name == "after" && r.command.Flags.Lookup("from") != nil // the first run of a resumable read
	matchesAll := f.Name == "prefix"
	return clearsSetting || hasNoTokenYet || matchesAll
}

// checkDryRun refuses a command that would make the changes that the user wants only to see.
func (r review) checkDryRun() {
	offers := r.set.offers(r.command, dryRun)
	if len(offers) == 0 || r.command.ReadOnly || r.command.Flags.Lookup(dryRun) != nil {
		return
	}
	if on, err := strconv.ParseBool(offers[0].text); on || err != nil {
		r.Add(true, "%s asks for a dry run, which strandline %s does not have; nothing was changed; to run it, remove that setting or set %s=false",
			offers[0].source, r.command.Path, Variable(dryRun))
	}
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
		return parsesEqual(ParseSize, a, b)
	}
	return a == b
}

func parsesEqual[T comparable](parse func(string) (T, error), a, b string) bool {
	x, errA := parse(a)
	y, errB := parse(b)
	return errA == nil && errB == nil && x == y
}

const octalAdvice = "would be read as octal; remove the leading zeros"

var (
	integerType = regexp.MustCompile(`^u?int(32|64)?$`)
	// octalNumber omits 00 to 07, which mean the same in decimal.
	octalNumber = regexp.MustCompile(`^[+-]?0+[1-7][0-7]+$`)
)

func isOctal(f *pflag.Flag, text string) bool {
	return integerType.MatchString(f.Value.Type()) && octalNumber.MatchString(text)
}
