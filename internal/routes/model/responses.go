package model

// ResponseRewrites change the headers of an application's responses. In each list, the first entry that matches applies.
type ResponseRewrites struct {
	// Redirects replace the start of the URL in Location and Refresh.
	Redirects []Replacement `json:",omitempty"`
	// CookieDomains replace a whole domain, in any letter case. They have no leading dots, and that of a cookie stays.
	CookieDomains []Replacement `json:",omitempty"`
	// CookiePaths replace the start of a cookie's path.
	CookiePaths []Replacement `json:",omitempty"`
	CookieFlags []CookieFlags `json:",omitempty"`
}

// Replacement is a pair of plain texts. From is not empty.
type Replacement struct{ From, To string }

// CookieFlags changes the attributes of the cookies with one name, in any letter case, or of all cookies if Name is empty.
type CookieFlags struct {
	Name string `json:",omitempty"`
	// Set has attributes such as "Secure" and "SameSite=Lax". Remove has the names of others.
	Set, Remove []string `json:",omitempty"`
}
