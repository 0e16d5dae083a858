package certname

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

const whitespace = " \t\n\v\f\r"

var errRuleSyntax = errors.New(`expected DEFAULT or RULE:pattern/replacement/ with an optional L or U; separate rules with commas and write a slash as \/`)

// Rules maps subjects to names. The zero value is DEFAULT, which uses the whole
// subject. It is safe for concurrent use.
type Rules struct {
	rules []rule
}

type rule struct {
	pattern      *pattern // nil for DEFAULT
	replacement  replacement
	lower, upper bool
}

// Parse reads a value of ssl.principal.mapping.rules. An empty value means DEFAULT.
func Parse(rules string) (Rules, error) {
	var parsed []rule
	for {
		rules = strings.TrimLeft(rules, whitespace+",")
		if rules == "" {
			return Rules{rules: parsed}, nil
		}
		next, rest, err := cutRule(rules)
		if err != nil {
			return Rules{}, fmt.Errorf("mapping rule %d: %w", len(parsed)+1, err)
		}
		parsed = append(parsed, next)
		rules = rest
	}
}

// cutRule parses the first rule and returns the text after it.
func cutRule(text string) (rule, string, error) {
	body, hasPattern := strings.CutPrefix(text, "RULE:")
	if !hasPattern {
		word, rest := cutComma(text)
		if word != "DEFAULT" {
			return rule{}, "", errRuleSyntax
		}
		return rule{}, rest, nil
	}
	source, body, _ := cutSlash(body)
	template, body, complete := cutSlash(body)
	suffix, rest := cutComma(body)
	validSuffix := suffix == "" || suffix == "L" || suffix == "U"
	if !complete || !validSuffix {
		return rule{}, "", errRuleSyntax
	}
	parsed := rule{lower: suffix == "L", upper: suffix == "U"}
	var err error
	if parsed.pattern, err = compilePattern(source); err != nil {
		return rule{}, "", fmt.Errorf("pattern %#q: %w; rewrite it in RE2 syntax, which has no lookaround, backreferences or possessive quantifiers", source, err)
	}
	if parsed.replacement, err = parseReplacement(template, parsed.pattern.whole); err != nil {
		return rule{}, "", fmt.Errorf("replacement %#q: %w", template, err)
	}
	return parsed, rest, nil
}

func cutComma(text string) (before, after string) {
	before, after, _ = strings.Cut(text, ",")
	return strings.TrimRight(before, whitespace), after
}

// cutSlash splits text at its first unescaped slash.
func cutSlash(text string) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// Name returns the name that the first matching rule gives a certificate, without
// the "User:" prefix. It fails if no rule matches or the name is empty.
func (r Rules) Name(cert *x509.Certificate) (string, error) {
	subject, err := formatSubject(cert.RawSubject)
	if err != nil {
		return "", fmt.Errorf("read the certificate's subject: %w; reissue the certificate", err)
	}
	name, err := r.mapSubject(subject)
	if err != nil {
		return "", err
	}
	if name == "" {
		return "", fmt.Errorf("certificate subject %q maps to an empty name; change the subject or the mapping rules", subject)
	}
	return name, nil
}

func (r Rules) mapSubject(subject string) (string, error) {
	if len(r.rules) == 0 {
		return subject, nil
	}
	for _, rule := range r.rules {
		if rule.pattern == nil {
			return subject, nil
		}
		if strings.ContainsAny(subject, rule.pattern.ambiguous) {
			return "", fmt.Errorf("certificate subject %+q has a character that mapping rules cannot match reliably; reissue the certificate without any of %+q", subject, rule.pattern.ambiguous)
		}
		if rule.pattern.whole.MatchString(subject) {
			return rule.apply(subject), nil
		}
	}
	return "", fmt.Errorf("no mapping rule matches certificate subject %q; add a rule for it, or end the rules with DEFAULT", subject)
}

// apply uses full case mapping, as Java does: the upper case of ß is SS.
func (r rule) apply(subject string) string {
	name := r.pattern.replaceAll(subject, r.replacement)
	switch {
	case r.lower:
		return cases.Lower(language.English).String(name)
	case r.upper:
		return cases.Upper(language.English).String(name)
	}
	return name
}
