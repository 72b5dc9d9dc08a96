//! The options of a new room that may have an app.

use roomkeeper_protocol::{self as protocol, Error};
use roomkeeper_room::RoomOptions;
use roomkeeper_types::{Access, AppName, RoomName};

use crate::rooms::Rooms;

impl Rooms {
    /// The options that the settings give a new room, with the access that the room's app declares. Without `app`, the room's name decides the app.
    ///
    /// # Errors
    /// `bad_request`: a user's own room asks for grants; `unavailable`: the app's code has not arrived.
    pub async fn options_of_new(
        &self,
        room: &RoomName,
        asked: &protocol::RoomOptions,
        app: Option<&AppName>,
    ) -> Result<RoomOptions, Error> {
        if asked.access == Some(Access::Granted) && room.user().is_some() {
            return Err(Error::bad_request(
                "access: only its own user can use a room whose name begins with ~: choose another name",
            ));
        }
        let mut options = self.config().options_of_new(room, asked);
        if options.access == Access::Token
            && let Some(app) = app.cloned().or_else(|| self.apps.named_by(room))
        {
            options.access = self.apps.access(&app).await?;
        }
        Ok(options)
    }
}
