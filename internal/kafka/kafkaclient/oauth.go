package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2/clientcredentials"
)

// standardOAuth has the settings that choose how to get a token, and the values that mean client credentials.
var standardOAuth = map[string]*regexp.Regexp{
	"sasl.login.callback.handler.class":    regexp.MustCompile(`(\.security\.oauthbearer\.(secured\.)?OAuthBearer|^io\.strimzi\.kafka\.oauth\.client\.JaasClientOauth)LoginCallbackHandler$`),
	"sasl.oauthbearer.jwt.retriever.class": regexp.MustCompile(`\.security\.oauthbearer\.(Default|ClientCredentials)JwtRetriever$`),
	"sasl.oauthbearer.method":              regexp.MustCompile(`^(?i)oidc$`),
	"sasl.oauthbearer.grant.type":          regexp.MustCompile(`^client_credentials$`),
}

// newOAuth reads the spellings of Kafka, librdkafka and Strimzi. Each step removes the settings that it uses, and any others are refused.
func newOAuth(s Properties) (sasl.Mechanism, error) {
	options, err := parseJAAS(s["sasl.jaas.config"], "oauthbearer.OAuthBearerLoginModule")
	if err != nil {
		return nil, err
	}
	maps.Copy(options, s.only("sasl."))
	for key, standard := range standardOAuth {
		if options[key] != "" && !standard.MatchString(options[key]) {
			return nil, fmt.Errorf("%s has an unsupported value; remove it, and use OAuth client credentials", key)
		}
		delete(options, key)
	}
	config, configErr := takeCredentials(options)
	extensions, extensionsErr := takeExtensions(options)
	endpoint, tlsErr := takeEndpointTLS(options, s["https.ca.location"], s["https.ca.pem"])
	unused := allowOnly(options, "", "sasl.mechanism", "sasl.mechanisms", "sasl.jaas.config")
	if err := cmp.Or(unused, configErr, extensionsErr, tlsErr); err != nil {
		return nil, err
	}
	tokens := newTokenSource(config, endpoint)
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := tokens.get(ctx)
		return oauth.Auth{Token: token, Extensions: extensions}, err
	}), nil
}

func takeCredentials(options Properties) (config clientcredentials.Config, err error) {
	// As in Kafka, a property overrides an option of sasl.jaas.config.
	config.TokenURL = options.take("sasl.oauthbearer.token.endpoint.url", "oauth.token.endpoint.uri")
	config.ClientID = options.take("sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id", "clientId", "oauth.client.id")
	config.ClientSecret = options.take("sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret", "clientSecret", "oauth.client.secret")
	config.Scopes = strings.Fields(options.take("sasl.oauthbearer.scope", "scope", "oauth.scope"))
	if audience := options.take("oauth.audience"); audience != "" {
		config.EndpointParams = url.Values{"audience": {audience}}
	}
	if u, err := url.Parse(config.TokenURL); err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return config, errors.New("sasl.oauthbearer.token.endpoint.url must be an https or http URL")
	}
	if config.ClientID == "" || config.ClientSecret == "" {
		return config, errors.New("OAUTHBEARER needs client credentials; give clientId and clientSecret in sasl.jaas.config, or set sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret")
	}
	return config, nil
}

func takeExtensions(options Properties) (Properties, error) {
	const key = "sasl.oauthbearer.extensions"
	extensions, listed := options.Under("extension_", "oauth.sasl.extension."), options.List(key)
	delete(options, key)
	for name := range extensions {
		options.take("extension_"+name, "oauth.sasl.extension."+name)
	}
	for _, item := range listed {
		name, value, ok := strings.Cut(item, "=")
		if !ok {
			return nil, errors.New(key + " must be a list of NAME=VALUE")
		}
		extensions[name] = value
	}
	return extensions, nil
}

// takeEndpointTLS does not use the brokers' stores, as Kafka's clients do not.
func takeEndpointTLS(options Properties, caLocation, caPEM string) (endpoint Connection, err error) {
	s := Properties{"ssl.ca.location": caLocation, "ssl.ca.pem": caPEM}
	for name := range options.Under("ssl.", "oauth.ssl.") {
		s["ssl."+name] = options.take("ssl."+name, "oauth.ssl."+name)
	}
	if err := endpoint.setTLS(s); err != nil {
		return endpoint, fmt.Errorf("the token endpoint's TLS settings (sasl.jaas.config or https.ca.location): %w", err)
	}
	return endpoint, nil
}
