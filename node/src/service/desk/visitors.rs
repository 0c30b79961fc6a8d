//! The export of a visitor's slice. Its events may not leave this domain, so home's desk can't give them.

use std::collections::BTreeSet;

use bailiwick_auth::VerifiedToken;
use bailiwick_core::ids::{DomainId, Jurisdiction};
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

    /// Returns the slice that a request means. With a home of this domain, a resident of that id comes first.
    async fn find_slice(
        &self,
        staff: &VerifiedCaller,
        query: &DeskQuery,
    ) -> Result<Option<VisitorSlice>, Failure> {
        let token = staff.require_token()?;
        let here = self.context.domain();
        let named = Some(self.users.find_owner(&query.home)).filter(|home| home != here);
        let homes = match named.clone() {
            Some(home) => [home].into(),
            None => self.users.remote_domains.list_other_domains(here),
        };
        let mut slices = Vec::new();
        for issuer in self.list_issuers(token, query, named.as_ref().unwrap_or(here)) {
            // The blanks of an id count only if rows stand under exactly that id.
            for subject in query.untrimmed_subject.iter().chain([&query.subject]) {
                let resident = self.users.locate_resident(&issuer, subject).await?;
                self.users.ensure_fresh(&resident).await?;
                if named.is_none()
                    && self.users.read_known(&resident)?.has_records()
                    && self.users.find_visitor_home(&resident).is_none()
                {
                    return Ok(None);
                }
                let found = self.list_slices_of_id(token, &resident, &homes).await?;
                if !found.is_empty() {
                    slices.extend(found);
                    break;
                }
            }
        }
        if slices.len() > 1 {
            let message = "several visitors have this id; name the home, or the issuer";
            return Err(Failure::invalid_field("issuer", message));
        }
        Ok(slices.pop())
    }

    /// Returns the slices of the visitors from `homes` who have a resident's id, as far as staff answer for their places.
    async fn list_slices_of_id(
        &self,
        staff: &VerifiedToken,
        resident: &LocalUser,
        homes: &BTreeSet<DomainId>,
    ) -> Result<Vec<VisitorSlice>, Failure> {
        let mut slices = Vec::new();
        for home in homes {
            let user = self.users.locate_slice(resident, home).await?;
            self.users.ensure_fresh(&user).await?;
            let known = self.users.read_known(&user)?;
            if let Some(facts) = known.facts()
                && known.has_records()
                && staff.may_speak_for(&facts.location)
            {
                slices.push(VisitorSlice { user, location: facts.location.clone() });
            }
        }
        Ok(slices)
    }
}
