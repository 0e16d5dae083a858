package kafkaclient

import (
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

const (
	withPlain = "security.protocol=SASL_SSL\nbootstrap.servers=a.invalid:1\nsasl.mechanism=PLAIN\n"
	providers = `config.providers=env,file,dir
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
`
)

func javaFile(password string) string {
	return withPlain + "sasl.jaas.config=" + jaasPrefix + "\\\n  username=me \\\n  password='" + password + "';\n"
}

func TestLoadReadsThePassword(t *testing.T) {
	t.Setenv("KAFKA_PASSWORD", "from env")
	secrets := writeFile(t, "password=é")
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(javaFile("é"))
	must(t, err)
	for name, k := range map[string]struct{ text, want string }{
		"Latin-1 comment": {"# caf\xe9\n" + javaFile("a"), "a"},
		"UTF-8":           {javaFile("é"), "é"},
		"UTF-8 with BOM":  {"\ufeff" + javaFile("é"), "é"},
		"UTF-16":          {wide, "é"},
		"escapes":         {javaFile(`\u00e9\ud83d\ude00\\'\\\\\\t\\101`), "é😀'\\\tA"},
		"CRLF":            {strings.ReplaceAll(javaFile("a#=;"), "\n", "\r\n"), "a#=;"},
		"CR":              {strings.ReplaceAll(javaFile("a"), "\n", "\r"), "a"},
		"other lines":     {"[default]\n=====\n# a comment \\\n" + javaFile("a") + "schema.registry.ssl.x=${a:b}\nsasl.kerberos.service.name: kafka\nacks all\\", "a"},
		"librdkafka":      {"metadata.broker.list=a.invalid:1\nsasl.password=é\\user\\\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=me", `é\user\`},
		"environment":     {providers + javaFile("${env:KAFKA_PASSWORD}"), "from env"},
		"file":            {providers + javaFile("${file:"+secrets+":password}"), "é"},
		"directory":       {providers + javaFile("${dir:"+filepath.Dir(secrets)+":client.properties}"), "password=é"},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := Load(writeFile(t, k.text))
			must(t, err)
			_, first, err := c.SASL.Authenticate(t.Context(), "")
			if err != nil || string(first) != "\x00me\x00"+k.want || c.TLS == nil {
				t.Errorf("sent %q (%v), want the password %q over TLS", first, err, k.want)
			}
		})
	}
}

func TestLoadRefuses(t *testing.T) {
	valid := javaFile("SECRET")
	for _, k := range []struct{ text, want string }{
		{"", "bootstrap.servers"},
		{withPlain, "sasl.jaas.config"},
		{javaFile("SECRET\xe9"), "line 6 is not UTF-8"},
		{"a\x00=\x00b\x00", "iconv"},
		{javaFile("SECRET' SECRET"), "sasl.jaas.config"},
		{valid + "security.protocol=", "without security.protocol"},
		{valid + "sasl.mechanism=", "Kerberos"},
		{valid + "sasl.mechanism=AWS_MSK_IAM", "IAM"},
		{valid + "sasl.mechanism=OAUTHBEARER\nsasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler", "IAM"},
		{valid + "sasl.password=other-SECRET", "sasl.password"},
		{valid + "consumer.ssl.truststore.location=a", "as ssl.truststore.location"},
		{valid + "KAFKA_SSL_KEY_PASSWORD=SECRET", "as ssl.key.password"},
		{valid + "ssl.truststore.location=é", "UTF-8"},
		{valid + "ssl.\x1b=SECRET", "not supported"},
		{javaFile("${env:SECRET}"), "config.providers"},
		{providers + javaFile("${env:NO_SUCH_SECRET}"), "not set"},
		{providers + javaFile("${file:SECRET:a}"), "no such file"},
	} {
		path := writeFile(t, k.text)
		_, err := Load(path)
		wantError(t, err, path, k.want)
	}
}

func FuzzClientFile(f *testing.F) {
	f.Add([]byte(javaFile(`\ud83d\ude00`)))
	f.Add([]byte("\ufeffsasl.password=a\\\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, _ := parseClientText(data)
		for key, value := range s {
			if !utf8.ValidString(key + value) {
				t.Errorf("%q=%q is not UTF-8", key, value)
			}
		}
	})
}
