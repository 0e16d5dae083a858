package kafkaclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
)

func (c *Connection) setTLS(s Properties) (err error) {
	switch algorithm, set := s["ssl.endpoint.identification.algorithm"]; {
	case !set || strings.EqualFold(algorithm, "https"):
	case algorithm == "" || strings.EqualFold(algorithm, "none"):
		c.anyHostName = true
	default:
		return errors.New("ssl.endpoint.identification.algorithm must be https, none or empty, without quotes")
	}
	for _, key := range []string{"ssl.truststore.type", "ssl.keystore.type"} {
		if !slices.Contains([]string{"", "PEM", "JKS", "PKCS12"}, strings.ToUpper(s[key])) {
			return fmt.Errorf("%s must be PEM, PKCS12 or JKS; convert the store with 'keytool -importkeystore'", key)
		}
	}
	c.TLS = &tls.Config{}
	if c.TLS.RootCAs, err = trustStore(s); err != nil {
		return err
	}
	if c.TLS.Certificates, err = keyStore(s); err != nil {
		return err
	}
	if c.TLS.MinVersion, c.TLS.MaxVersion, err = tlsVersions(s); err != nil {
		return err
	}
	if err := limitCipherSuites(c.TLS, s.List("ssl.cipher.suites")); err != nil {
		return err
	}
	return allowOnly(s, "ssl.", "protocol", "enabled.protocols", "cipher.suites", "endpoint.identification.algorithm",
		"truststore.type", "truststore.location", "truststore.password", "truststore.certificates",
		"keystore.type", "keystore.location", "keystore.password", "keystore.key", "keystore.certificate.chain", "key.password",
		"ca.location", "ca.pem", "certificate.location", "certificate.pem", "key.location", "key.pem")
}

func tlsVersions(s Properties) (lowest, highest uint16, err error) {
	lowest, highest = tls.VersionTLS12, tls.VersionTLS13
	protocol, enabled := cmp.Or(s["ssl.protocol"], "TLS"), s.List("ssl.enabled.protocols")
	if enabled != nil && !slices.Contains(enabled, "TLSv1.2") {
		lowest = tls.VersionTLS13
	}
	if protocol == "TLSv1.2" || enabled != nil && !slices.Contains(enabled, "TLSv1.3") {
		highest = tls.VersionTLS12
	}
	if lowest > highest || !slices.Contains([]string{"SSL", "TLS", "TLSv1.2", "TLSv1.3"}, protocol) {
		return 0, 0, errors.New("ssl.protocol and ssl.enabled.protocols must allow TLSv1.2 or TLSv1.3")
	}
	return lowest, highest, nil
}

// limitCipherSuites also disables a TLS version for which no suite is listed.
func limitCipherSuites(c *tls.Config, names []string) error {
	if names == nil {
		return nil
	}
	var versions []uint16
	for _, suite := range tls.CipherSuites() {
		if version := slices.Max(suite.SupportedVersions); slices.Contains(names, suite.Name) && version >= c.MinVersion && version <= c.MaxVersion {
			c.CipherSuites, versions = append(c.CipherSuites, suite.ID), append(versions, version)
		}
	}
	if versions == nil {
		return errors.New("ssl.cipher.suites has no supported suite for the enabled protocols; remove it, or use names such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384")
	}
	c.MinVersion, c.MaxVersion = slices.Min(versions), slices.Max(versions)
	return nil
}
