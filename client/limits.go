package client

// proxyBodyBytes is the default limit of common proxies for a request body.
const proxyBodyBytes = 1 << 20
