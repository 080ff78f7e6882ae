package admit

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// aliasAccount counts the copies that the aliases of one namespace make of a host's routes. That namespace pays for them,
// whether or not its aliases are served now.
type aliasAccount struct {
	namespace string
	// isShared is true if the routes of all namespaces are copied.
	isShared bool
	// users counts the declarations that ask for each name. nameBytes is the length of all names.
	users     map[string]int
	nameBytes int
	routes    parse.HostCost
}

func (a *aliasAccount) copies(d *parse.Declaration) bool {
	return a.isShared || a.namespace == d.Namespace
}

func (a *aliasAccount) sizeOf(routes parse.CopyCost) parse.Size {
	const maxNameBytes = parse.MaxServerAliases * validation.DNS1123SubdomainMaxLength
	return routes.Times(min(len(a.users), parse.MaxServerAliases), min(a.nameBytes, maxNameBytes))
}

func (a *aliasAccount) countNames(names []string, sign int) {
	for _, name := range names {
		users := a.users[name]
		if isFirstOrLastUser := users == 0 || users+sign == 0; isFirstOrLastUser {
			a.nameBytes += sign * len(name)
		}

		a.users[name] += sign
		if a.users[name] == 0 {
			delete(a.users, name)
		}
	}
}

// countAliases is the part of count for a declaration's aliases, and for the copies of its routes.
func (l *Ledger) countAliases(d *parse.Declaration, sign int) {
	if names := d.ServerAliases.Names; len(names) > 0 {
		account := l.aliasAccountOf(d)
		l.chargeCopies(account, subtract)
		account.countNames(names, sign)
		l.chargeCopies(account, add)
	}
	if len(l.aliases) == 0 {
		return
	}

	for host, routes := range d.Cost.Hosts.All {
		for _, account := range l.aliases[host] {
			if account.copies(d) {
				l.chargeCopies(account, subtract)
				account.routes = account.routes.Plus(sign, routes)
				l.chargeCopies(account, add)
			}
		}
	}
}

// aliasAccountOf returns the account for the aliases of a declaration. A new one starts with the routes that are counted so far.
func (l *Ledger) aliasAccountOf(d *parse.Declaration) *aliasAccount {
	host := d.ServerAliases.Host
	if at := slices.IndexFunc(l.aliases[host], func(a *aliasAccount) bool { return a.namespace == d.Namespace }); at >= 0 {
		return l.aliases[host][at]
	}

	account := &aliasAccount{namespace: d.Namespace, isShared: d.ServerAliases.IsShared, users: map[string]int{}}
	addRoutes := func(all []*parse.Declaration) {
		for _, other := range all {
			account.routes = account.routes.Plus(add, other.Cost.Hosts.Of(host))
		}
	}
	if account.isShared {
		for _, all := range l.declarations {
			addRoutes(all)
		}
	} else {
		addRoutes(l.declarations[d.Namespace])
	}

	l.aliases[host] = append(l.aliases[host], account)
	return account
}

func (l *Ledger) chargeCopies(account *aliasAccount, sign int) {
	size := account.sizeOf(account.routes.All)
	l.charge(account.namespace, sign, size)
	l.copiedChallenges = l.copiedChallenges.Plus(sign, size.Sub(account.sizeOf(account.routes.Lasting)))
}

// copiedRoutes returns, for a message, how many routes the aliases of a counted declaration's namespace add because of it.
func (l *Ledger) copiedRoutes(d *parse.Declaration) (routes int) {
	for host, own := range d.Cost.Hosts.All {
		for _, account := range l.aliases[host] {
			switch {
			case account.namespace != d.Namespace:
			case host == d.ServerAliases.Host:
				routes += account.sizeOf(account.routes.All).Routes
			default:
				routes += account.sizeOf(own.All).Routes
			}
		}
	}
	return routes
}
