package main

import (
	"context"
	"fmt"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// teamUser runs the rows that end with AS-TEAM, in the namespace of the oldest application.
const teamUser = "bench-team"

// bindTeamUser gives teamUser the view role in its namespace, and nothing else.
func (r *commandsRun) bindTeamUser(ctx context.Context) error {
	binding := &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: teamUser},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "view"},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: teamUser}},
	}

	_, err := r.core.RbacV1().RoleBindings(r.apps.oldest.namespace()).Create(ctx, binding, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("binding the view role: %w", err)
	}
	return nil
}
