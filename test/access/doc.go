// Package access tests logins, ACLs and quotas by user against broker processes.
package access
