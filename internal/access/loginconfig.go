package access

import (
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// LoginConfig has the options of a node. The zero value has etcd's defaults.
type LoginConfig struct {
	// Cost is the cost of bcrypt for new passwords. The default is 10.
	Cost int
	// TTL is how long the token of a login is valid. The default is 5 minutes. Without Keys, each use of the token on a
	// node renews it there.
	TTL time.Duration
	// Keys, if not nil, sign and verify the tokens. Otherwise each user's replicated secret does.
	Keys *LoginKeys
	// RootPassword, if not empty, makes a node that starts in an open cluster create the user root with this password, and
	// enable authentication. It serves no client before that.
	RootPassword string
}

// LoginKeys are the operator's keys for JSON web tokens.
type LoginKeys struct {
	method  jwt.SigningMethod
	private crypto.PrivateKey // nil if another program issues the tokens
	public  crypto.PublicKey
}

// ParseLoginKeys parses the contents of the key files for a method such as RS256. With only the public key, a node verifies
// tokens and issues none. The methods HS256 to HS512 take any bytes as the private key, and the others take PEM.
func ParseLoginKeys(method string, private, public []byte) (*LoginKeys, error) {
	k := &LoginKeys{method: jwt.GetSigningMethod(method)}
	switch k.method.(type) {
	case *jwt.SigningMethodHMAC:
		if len(private) == 0 {
			return nil, fmt.Errorf("%s needs a priv-key that is not empty", method)
		}
		k.private, k.public = private, private
		return k, nil
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return k, k.set(parse(private, jwt.ParseRSAPrivateKeyFromPEM), parse(public, jwt.ParseRSAPublicKeyFromPEM))
	case *jwt.SigningMethodECDSA:
		return k, k.set(parse(private, jwt.ParseECPrivateKeyFromPEM), parse(public, jwt.ParseECPublicKeyFromPEM))
	case *jwt.SigningMethodEd25519:
		return k, k.set(parse(private, jwt.ParseEdPrivateKeyFromPEM), parse(public, jwt.ParseEdPublicKeyFromPEM))
	}
	return nil, fmt.Errorf("unknown sign-method %q; want EdDSA, or RS, PS, ES or HS with 256, 384 or 512", method)
}

// parsed is a private or a public key. It is zero if there is no file.
type parsed struct {
	key crypto.PublicKey
	err error
}

func parse[K any](pem []byte, decode func([]byte) (K, error)) parsed {
	if len(pem) == 0 {
		return parsed{}
	}
	key, err := decode(pem)
	return parsed{key, err}
}

func (k *LoginKeys) set(private, public parsed) error {
	signer, signs := private.key.(crypto.Signer)
	switch {
	case private.err != nil:
		return fmt.Errorf("priv-key is no key for %s: %w", k.method.Alg(), private.err)
	case public.err != nil:
		return fmt.Errorf("pub-key is no key for %s: %w", k.method.Alg(), public.err)
	case !signs && public.key == nil:
		return errors.New("want priv-key, pub-key or both")
	case !signs:
		k.public = public.key
		return nil
	}
	k.private, k.public = signer, signer.Public()
	if own, ok := k.public.(interface{ Equal(x crypto.PublicKey) bool }); public.key != nil && (!ok || !own.Equal(public.key)) {
		return errors.New("pub-key does not belong to priv-key")
	}
	if _, err := k.method.Sign("", k.private); err != nil { // the curve may be that of another method
		return fmt.Errorf("priv-key can't sign with %s: %w", k.method.Alg(), err)
	}
	return nil
}
