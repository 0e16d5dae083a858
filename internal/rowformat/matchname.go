package rowformat

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file decides whether a name is a part of a longer one, as Ann Lee is of Mary Ann Lee. A word
// next to it may belong to it, unless its case or a list here shows that it does not.

var (
	// openers introduce a name in any case. None is a usual given name.
	openers = wordSet(`dear hello hi hey welcome thanks regards sincerely mr mrs ms miss mx dr prof
		user username customer client member patient employee author owner name account admin
		call contact ask email from for by with and or the when if cc
		trace debug info notice warn warning error fatal am pm utc gmt`)
	// plainWords are no part of a name if they are in lower case, as openers then are.
	plainWords = wordSet(`a about after as at before but in into is it its me my not of on our per than that this to via was were your
		are been can cannot could did does had has have should would now today yesterday here again
		added asked bought called changed closed connected created deleted denied disconnected failed joined left logged login logout
		opened ordered paid placed received removed requested said says sent signed started updated uploaded viewed wrote get put`)
	// particles are parts of names in lower case too.
	particles = wordSet(`af al av ben bin bint binti da das de degli dei del della den der di do dos du el ibn la le ten ter van von y zu`)
)

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// mayBeName accepts a canonical value that has only words.
func mayBeName(value []byte) bool {
	punctuation := "'" + hyphens
	if bytes.ContainsFunc(value, unicode.IsSpace) {
		punctuation += ".,"
	}
	return !bytes.ContainsFunc(value, func(r rune) bool {
		return unicode.IsNumber(r) || !isAlphanumeric(r) && !unicode.IsSpace(r) && !isOneOf(r, punctuation)
	})
}

// casing knows where a canonical text had capitals. It finds them on first use.
type casing struct {
	speller           *speller
	source, canonical []byte
	isKnown           bool
	capitals          []int // offsets in canonical
	scratch           []byte
}

func (c *casing) reset(source, canonical []byte) {
	c.source, c.canonical, c.isKnown = source, canonical, false
}

// hasCapital takes a slice of c.canonical.
func (c *casing) hasCapital(part []byte) bool {
	if !c.isKnown {
		c.findCapitals()
	}
	start := cap(c.canonical) - cap(part)
	i, _ := slices.BinarySearch(c.capitals, start)
	return i < len(c.capitals) && c.capitals[i] < start+len(part)
}

func (c *casing) findCapitals() {
	c.capitals, c.isKnown = c.capitals[:0], true
	for at, done, offset := 0, 0, 0; at < len(c.source); {
		r, size := utf8.DecodeRune(c.source[at:])
		if size == 1 {
			r = rune(c.source[at]) // as appendCanonical reads it
		}
		if unicode.IsUpper(r) || unicode.IsTitle(r) {
			c.scratch = c.speller.appendCanonical(c.scratch[:0], c.source[done:at])
			done, offset = at, offset+len(c.scratch)
			c.capitals = append(c.capitals, offset)
		}
		at += size
	}
}

// hasNeighbour reports whether any word is next to the occurrence. In a field for a name, that is a part of it.
func (o *occurrence) hasNeighbour() bool {
	return slices.ContainsFunc([]side{o.before, o.after}, func(s side) bool {
		gap, rest := s.take(unicode.IsSpace)
		return len(gap) > 0 && isAlphanumeric(rest.peek()) && !isDigit(rest.peek())
	})
}

func (o *occurrence) inLongerName(c *casing) bool {
	return o.nameContinues(o.before, c) || o.nameContinues(o.after, c)
}

// isNameGap accepts what can be between the words of a name. A tab separates columns.
func isNameGap(r rune) bool { return r != '\t' && unicode.IsSpace(r) || isOneOf(r, "+—·・") }

func (o *occurrence) nameContinues(s side, c *casing) bool {
	gap, rest := s.take(isNameGap)
	if rest.peek() == '.' || rest.peek() == ',' {
		return hasInitialOrSuffix(rest)
	}
	word, beyond := rest.take(func(r rune) bool { return isWord(r) || isOneOf(r, "'"+hyphens) })
	word = bytes.Trim(word, "'"+hyphens)
	lineBreaks := bytes.Count(gap, []byte("\n"))
	if len(gap) == 0 || lineBreaks > 1 || len(word) == 0 || !mayBeName(word) {
		return false
	}
	isCapitalised, nameIsCapitalised := c.hasCapital(word), c.hasCapital(o.value)
	switch next := beyond.peek(); {
	case !s.leftward && (next == '=' || next == '@' || next == ':' && lineBreaks > 0): // the next field, or an address
		return false
	case s.leftward && !isCapitalised && isOneOf(next, ".@") && isWord(beyond.skip(".@").peek()): // the end of an address
		return false
	case s.leftward && openers[string(word)]:
		return false
	case isCapitalised && (s.leftward || nameIsCapitalised), particles[string(word)]:
		return true
	case !isCapitalised && nameIsCapitalised:
		return false
	case !isCapitalised && lineBreaks > 0 && !hasWords(o.value): // a list of user names
		return false
	}
	return !openers[string(word)] && !plainWords[string(word)]
}

// hasInitialOrSuffix finds the rest of M. Ann Lee and of Ann Lee, Jr. on a side that starts with their punctuation.
func hasInitialOrSuffix(s side) bool {
	mark, rest := s.next()
	if !s.leftward {
		word, _ := rest.skip(" +").take(isWord)
		return mark == ',' && slices.Contains([]string{"jr", "sr", "ii", "iii"}, string(word))
	}
	word, _ := rest.take(func(r rune) bool { return isWord(r) || r == '\'' })
	word = bytes.TrimRightFunc(bytes.TrimLeft(word, "'"), unicode.IsMark)
	return mark == '.' && utf8.RuneCount(word) == 1 && mayBeName(word)
}
