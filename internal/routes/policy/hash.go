package policy

import (
	"regexp"
	"strconv"
)

const (
	// MaxBcryptCost and MaxSHACryptRounds bound the time for which one password occupies a core.
	MaxBcryptCost     = 12
	MaxSHACryptRounds = 100_000
	// minBcryptCost is the lowest cost that bcrypt defines.
	minBcryptCost = 4
	// MaxPasswordFileBytes bounds a password file, which is read for every request.
	MaxPasswordFileBytes = 64 << 10
)

var (
	bcryptHash   = regexp.MustCompile(`^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$`)
	shaCryptHash = regexp.MustCompile(`^\$[56]\$(?:rounds=([1-9]\d{3,8})\$)?[./+A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{43,86}$`)
	// fixedCostHash matches MD5-crypt, apr1, {SHA} and {SSHA}, which have no cost parameter.
	fixedCostHash = regexp.MustCompile(`^(?:\$(?:apr)?1\$[!-#%-9;-~]{0,8}\$[./A-Za-z0-9]{22}|\{S?SHA\}[+/A-Za-z0-9]{27,80}={0,2})$`)
)

// IsSupportedHash reports whether a password hash is well-formed, has a supported scheme, and is within the cost limits.
func IsSupportedHash(hash string) bool {
	if found := bcryptHash.FindStringSubmatch(hash); found != nil {
		cost, _ := strconv.Atoi(found[1])
		return cost >= minBcryptCost && cost <= MaxBcryptCost
	}
	if found := shaCryptHash.FindStringSubmatch(hash); found != nil {
		rounds, _ := strconv.Atoi(found[1]) // 0 if the hash uses the default
		return rounds <= MaxSHACryptRounds
	}
	return fixedCostHash.MatchString(hash)
}
