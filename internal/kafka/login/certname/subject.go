package certname

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
)

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name. The suffix makes encoding/asn1 read a SET.
type attributeSET []attribute

// formatSubject formats a DER subject in Java's variant of RFC 2253.
// pkix.Name.String differs in attribute order, keywords and escaping.
func formatSubject(der []byte) (string, error) {
	var sets []attributeSET
	rest, err := asn1.Unmarshal(der, &sets)
	if err != nil {
		return "", err
	}
	if len(rest) > 0 {
		return "", errors.New("data follows the name")
	}
	var parts []string
	for _, set := range slices.Backward(sets) {
		attributes := make([]string, len(set))
		for i, a := range set {
			if attributes[i], err = a.format(); err != nil {
				return "", err
			}
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ","), nil
}

func (a attribute) format() (string, error) {
	label, known := keyword(a.Type.String())
	if !known || !isString(a.Value) {
		return label + "=#" + hex.EncodeToString(a.Value.FullBytes), nil
	}
	// Java 17 decodes every string type as UTF-8, even BMPString.
	text, err := unicode.UTF8.NewDecoder().Bytes(a.Value.Bytes)
	if err != nil {
		return "", err
	}
	return label + "=" + escape(string(text)), nil
}

// keyword returns the RFC 2253 keyword of an OID, or the OID itself if it has none.
func keyword(oid string) (label string, known bool) {
	switch oid {
	case "2.5.4.3":
		return "CN", true
	case "2.5.4.6":
		return "C", true
	case "2.5.4.7":
		return "L", true
	case "2.5.4.8":
		return "ST", true
	case "2.5.4.9":
		return "STREET", true
	case "2.5.4.10":
		return "O", true
	case "2.5.4.11":
		return "OU", true
	case "0.9.2342.19200300.100.1.1":
		return "UID", true
	case "0.9.2342.19200300.100.1.25":
		return "DC", true
	}
	return oid, false
}

func isString(value asn1.RawValue) bool {
	if value.Class != asn1.ClassUniversal || value.IsCompound {
		return false
	}
	switch value.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String,
		asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString:
		return true
	}
	return false
}

func escape(value string) string {
	const padding = " \r"
	start := len(value) - len(strings.TrimLeft(value, padding))
	end := len(strings.TrimRight(value, padding))
	var out strings.Builder
	for i, r := range value {
		if r == 0 {
			out.WriteString(`\00`)
			continue
		}
		isPadding := i < start || i >= end
		if isPadding || strings.ContainsRune(`,=+<>#;"\`, r) {
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}
