package certname

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"strings"
	"testing"
	"unicode/utf8"
)

// The DER contents of attribute types.
const (
	oidCN     = "\x55\x04\x03"
	oidSerial = "\x55\x04\x05"
	oidC      = "\x55\x04\x06"
	oidL      = "\x55\x04\x07"
	oidST     = "\x55\x04\x08"
	oidStreet = "\x55\x04\x09"
	oidO      = "\x55\x04\x0a"
	oidOU     = "\x55\x04\x0b"
	oidUID    = "\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x01"
	oidDC     = "\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19"
	oidEmail  = "\x2a\x86\x48\x86\xf7\x0d\x01\x09\x01"
)

// encode keeps the order of a set's members, which asn1.Marshal would sort.
func encode(tag int, contents ...[]byte) []byte {
	compound := tag == asn1.TagSequence || tag == asn1.TagSet
	der, err := asn1.Marshal(asn1.RawValue{Tag: tag, IsCompound: compound, Bytes: bytes.Join(contents, nil)})
	if err != nil {
		panic(err)
	}
	return der
}

func typed(oid string, tag int, value string) []byte {
	return encode(asn1.TagSequence, encode(asn1.TagOID, []byte(oid)), encode(tag, []byte(value)))
}

func text(oid, value string) []byte   { return typed(oid, asn1.TagUTF8String, value) }
func rdn(attributes ...[]byte) []byte { return encode(asn1.TagSet, attributes...) }
func subjectOf(rdns ...[]byte) []byte { return encode(asn1.TagSequence, rdns...) }
func commonName(value string) []byte  { return subjectOf(rdn(text(oidCN, value))) }

type example struct {
	rules   string
	subject []byte
	want    string // empty for a failure
}

func (e example) name() (string, error) {
	rules, err := Parse(e.rules)
	if err != nil {
		return "", err
	}
	return rules.Name(&x509.Certificate{RawSubject: e.subject})
}

func examples() []example {
	app := subjectOf(rdn(text(oidO, "Shop")), rdn(text(oidOU, "Ops")), rdn(text(oidCN, "App")))
	return []example{
		{"DEFAULT", app, "CN=App,OU=Ops,O=Shop"},
		{"DEFAULT", subjectOf(rdn(text(oidCN, "a")), rdn(text(oidC, "DE")), rdn(text(oidCN, "b"))), "CN=b,C=DE,CN=a"},
		{"DEFAULT", subjectOf(rdn(text(oidST, "a")), rdn(text(oidL, "b")), rdn(text(oidStreet, "c"))), "STREET=c,L=b,ST=a"},
		{"DEFAULT", subjectOf(rdn(text(oidUID, "u"), text(oidCN, "a"), text(oidOU, "b"))), "UID=u+CN=a+OU=b"},
		{"DEFAULT", subjectOf(rdn(typed(oidDC, asn1.TagIA5String, "org")), rdn(text(oidDC, "x"))), "DC=x,DC=org"},
		{"DEFAULT", subjectOf(rdn(typed(oidEmail, asn1.TagIA5String, "a@z"))), "1.2.840.113549.1.9.1=#160361407a"},
		{"DEFAULT", subjectOf(rdn(typed(oidSerial, asn1.TagPrintableString, "7"))), "2.5.4.5=#130137"},
		{"DEFAULT", subjectOf(rdn(typed(oidCN, asn1.TagNumericString, "7"))), "CN=#120137"},
		{"DEFAULT", subjectOf(rdn(typed(oidCN, asn1.TagBMPString, "\x00a"))), `CN=\00a`},
		{"DEFAULT", subjectOf(rdn(typed(oidCN, asn1.TagT61String, "M\xfcller"))), "CN=M\ufffdller"},
		{"DEFAULT", commonName(`#a,b=c+d<e>f#g;h"i\j/k`), `CN=\#a\,b\=c\+d\<e\>f\#g\;h\"i\\j/k`},
		{"DEFAULT", commonName("  a  b\n \r"), "CN=\\ \\ a  b\n\\ \\\r"},
		{"DEFAULT", commonName("Zoë 日本"), "CN=Zoë 日本"},
		{"DEFAULT", commonName(""), "CN="},
		{"DEFAULT", subjectOf(), ""},
		{"RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L", app, "app@ops"},
		{" RULE:CN=App/x/ ,\n,RULE:CN=([^,]{1,9}),.*/$1_x/U, DEFAULT,", app, "APP_X"},
		{"DEFAULT,RULE:^.*$/x/", app, "CN=App,OU=Ops,O=Shop"},
		{"RULE:CN=App/x/", app, ""},
		{"RULE:^.*$//,DEFAULT", app, ""},
		{"RULE:.*/x/", app, "xx"},
		{"RULE:CN=(.*?)/$1/", app, "App,OU=Ops,O=Shop"},
		{`RULE:(?i)cn=(?<name>\p{L}+).*/${name}\/\$$12$4/`, app, "App/$App2$4"},
		{`RULE:\QCN=\E[]A](x)?(..).*/$1$02/`, app, "pp"},
		{`RULE:CN=a\/(.*)/$1/U`, commonName("a/straße"), "STRASSE"},
		{"RULE:CN=(.*)/$1/L", commonName("ΟΔΟΣ"), "οδος"},
		{"RULE:CN=(.*)/$1/", commonName("a\rb"), ""},
		{"RULE:(?i)CN=(kafka)/$1/L", commonName("\u212aafka"), ""},
		{"default", app, ""},
		{"RULE:(.*)/$1", app, ""},
		{"RULE:(.*)/$1/X,DEFAULT", app, ""},
		{"RULE:(.*)/$1/ DEFAULT", app, ""},
		{"RULE:.*/$1/", app, ""},
		{"RULE:(.*)/$/", app, ""},
		{"RULE:(.*)/${absent}/", app, ""},
	}
}

// With -kafka-classpath, this test also checks its expectations against Kafka.
func TestNamesMatchKafka(t *testing.T) {
	for _, e := range examples() {
		got, err := e.name()
		if got != e.want || (err != nil) != (e.want == "") {
			t.Errorf("%s on %q: got %q (%v), want %q", e.rules, e.subject, got, err, e.want)
		}
	}
	if *classPath != "" {
		compareWithKafka(t, examples())
	}
}

func TestEmptyRulesUseTheSubject(t *testing.T) {
	if got, err := (example{subject: commonName("a")}).name(); got != "CN=a" {
		t.Errorf("got %q (%v)", got, err)
	}
}

func TestParseRejectsJavaOnlySyntax(t *testing.T) {
	for _, source := range []string{
		`(?=a).*`, `(?<!a)b`, `(a)\1`, `(a)\12`, `a*+`, `(?>a)`, `[a-z&&b]`, `[a[b]]`, `[[:alpha:]]`,
		`(?U)\w+`, `(?x)a`, `(?i)é`, `\v`, `\h`, `a\Z`, `\0101`, `\p{Punct}`, `\p{Alpha}`, `a)(b`,
	} {
		_, err := Parse("DEFAULT,RULE:" + source + "/x/")
		if err == nil || !strings.Contains(err.Error(), "rule 2") || !strings.Contains(err.Error(), source) {
			t.Errorf("%s: got %v, want an error that names the rule and the pattern", source, err)
		}
	}
}

func FuzzName(f *testing.F) {
	for _, e := range examples() {
		f.Add(e.rules, e.subject)
	}
	f.Fuzz(func(t *testing.T, rules string, subject []byte) {
		name, err := example{rules: rules, subject: subject}.name()
		if (name == "") != (err != nil) {
			t.Errorf("got %q with the error %v", name, err)
		}
		if utf8.ValidString(rules) && !utf8.ValidString(name) {
			t.Errorf("%q is not UTF-8", name)
		}
	})
}
