//! The export of a visitor's slice. Its events may not leave this domain, so home's desk can't give them.

use bailiwick_core::ids::{Issuer, Jurisdiction};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_proto::validate::DeskQuery;
use tonic::Request;

use super::DeskCall;
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;

struct VisitorSlice {
    user: LocalUser,
    /// The place of the visit. Its staff answer, within its deadline.
    location: Jurisdiction,
}

impl UserService {
    /// Returns a request for an export, with the rows of the named visitor or resident.
    pub(super) async fn open_export(
        &self,
        request: Request<v1::DeskRequest>,
    ) -> Result<(DeskCall, LocalUser), Failure> {
        let (staff, request) = self.context.accept_for_method("Desk/Export", request)?;
        let query = self.check_request(&request)?;
        let Some(VisitorSlice { user, location }) = self.find_slice(&staff, &query).await? else {
            let call = self.open_resident(staff, query, request).await?;
            let user = self.users.require_stored_user(&call.subject).await?;
            return Ok((call, user));
        };
        // This domain mints no token for a user of another.
        let mut subject = staff.clone();
        subject.wants_receipt = false;
        Ok((
            DeskCall { staff, subject, query: DeskQuery { home: location, ..query }, request },
            user,
        ))
    }

    /// Returns the rows under an id. Its blanks count only if rows stand under exactly that id.
    async fn locate_named_user(
        &self,
        issuer: &Issuer,
        query: &DeskQuery,
    ) -> Result<LocalUser, Failure> {
        if let Some(subject) = &query.untrimmed_subject {
            let user = self.users.locate_key(self.users.shards.user_key(issuer, subject)).await?;
            self.users.ensure_fresh(&user).await?;
            if self.users.read_known(&user)?.has_rows {
                return Ok(user);
            }
        }
        let user =
            self.users.locate_key(self.users.shards.user_key(issuer, &query.subject)).await?;
        self.users.ensure_fresh(&user).await.map(|()| user)
    }

    /// Returns the slice that a request means. With a home of this domain, a resident of that id comes first.
    async fn find_slice(
        &self,
        staff: &VerifiedCaller,
        query: &DeskQuery,
    ) -> Result<Option<VisitorSlice>, Failure> {
        let token = staff.require_token()?;
        let named = self.users.find_other_domain(&query.home);
        let mut slices = Vec::new();
        for issuer in
            self.list_issuers(token, query, named.as_ref().unwrap_or(self.context.domain()))
        {
            let user = self.locate_named_user(&issuer, query).await?;
            let known = self.users.read_known(&user)?;
            let home = self.users.find_visitor_home(&user);
            if named.is_none() && home.is_none() && known.has_rows {
                return Ok(None);
            }
            let is_meant = home.is_some() && (named.is_none() || named == home);
            let facts = known.facts.filter(|it| is_meant && token.may_speak_for(&it.location));
            slices.extend(facts.map(|it| VisitorSlice { user, location: it.location }));
        }
        if slices.len() > 1 {
            return Err(Failure::invalid_field("issuer", "several issuers have this id; name one"));
        }
        Ok(slices.pop())
    }
}
