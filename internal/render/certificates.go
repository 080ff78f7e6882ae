package render

import (
	"bytes"
	"fmt"
	"maps"

	"github.com/holdfast-project/holdfast/internal/routes/certificates"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// certificate implements the "certificate" template function. It adds a certificate file whose
// name comes from the input data, such as a tenant's Secret, and returns its path. An invalid key
// pair is rejected here, where the error can still name the source object.
func (r *renderState) certificate(name string, content any) (string, error) {
	if !r.inMainConfig {
		return "", fmt.Errorf("certificate can be called only from %s", configTemplate)
	}

	path := certsDir + name

	// The file names of the previous output have already been validated.
	if _, wasValid := r.lastFiles.certificates[path]; !wasValid {
		if err := validateFileName(path, name); err != nil {
			return "", err
		}
	}

	pair, err := toKeyPair(content)
	if err != nil {
		return "", fmt.Errorf("%q: %w", name, err)
	}
	if _, declared := r.files[path]; declared {
		return "", fmt.Errorf("%q is already declared in sslCertificates", name)
	}
	if before, ok := r.addedCerts[path]; ok {
		if !bytes.Equal(before, pair.PEM) {
			return "", fmt.Errorf("%q is added twice with different content", name)
		}
		return path, nil
	}

	// Count this certificate too, and leave room for the main configuration.
	if files := len(r.files) + len(r.addedCerts) + 1; files >= r.limits().Files {
		return "", tooLarge("%d files exceed the limit of %d", files+1, r.limits().Files)
	}

	r.addedCerts[path] = pair.PEM
	return path, nil
}

// toKeyPair accepts PEM text, or a key pair that the "ingress" function has already parsed.
func toKeyPair(content any) (*secrets.KeyPair, error) {
	switch given := content.(type) {
	case *secrets.KeyPair:
		return given, nil
	case string:
		return secrets.ParseKeyPair(given)
	}
	return nil, fmt.Errorf("the content must be a string, got %T", content)
}

// certificates implements the "certificates" template function, which calls certificate for each
// certificate from the "ingress" function, and adds the files of its client CA.
func (r *renderState) certificates(all []certificates.Certificate) (string, error) {
	for i := range all {
		if _, err := r.certificate(all[i].File, all[i].KeyPair); err != nil {
			return "", err
		}
		maps.Copy(r.addedCerts, all[i].ClientCA.Files())
	}
	return "", nil
}

// isKeyPair implements the "isKeyPair" template function, which lets a template skip invalid
// certificates.
func isKeyPair(text string) bool {
	_, err := secrets.ParseKeyPair(text)
	return err == nil
}
